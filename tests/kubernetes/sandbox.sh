#!/bin/bash
# Usage: sandbox.sh DIRECTORY COMMAND...
#
# Runs a command where kubelet and containerd cannot change this machine: in new network, mount, PID, UTS, IPC and
# cgroup namespaces, with no route out. Every process and mount in them ends with the command. Needs root and cgroup v1.
set -euo pipefail
directory=$1

# The mount point and this process's cgroup, for each hierarchy.
hierarchies() {
  while IFS=: read -r _ controllers path; do
    if [ -n "$controllers" ]; then echo "$controllers /sys/fs/cgroup/${controllers#name=} $path"; fi
  done </proc/self/cgroup
}

if [ $$ != 1 ]; then
  if [ "$(id -u)" != 0 ] || [ ! -d /sys/fs/cgroup/memory ]; then
    echo "The Kubernetes tests need root and cgroup v1. Run them in a virtual machine that has both." >&2
    exit 2
  fi
  cgroups=()
  remove_cgroups() {
    for cgroup in "${cgroups[@]}"; do find "$cgroup" -depth -type d -exec rmdir {} +; done
  }
  trap remove_cgroups EXIT
  while read -r controllers mount path; do
    cgroup=$mount${path%/}/flowmq-kubernetes-$$
    mkdir "$cgroup"
    cgroups+=("$cgroup")
    # By default, the whole cluster would compete for CPU time as a single process.
    if [ -e "$cgroup/cpu.shares" ]; then echo 4096 >"$cgroup/cpu.shares"; fi
    if [ "$controllers" = cpuset ]; then
      for file in cpuset.cpus cpuset.mems; do cat "$cgroup/../$file" >"$cgroup/$file"; done
    fi
  done < <(hierarchies)
  (
    for cgroup in "${cgroups[@]}"; do echo $BASHPID >"$cgroup/cgroup.procs"; done
    exec unshare --net --mount --uts --ipc --cgroup --pid --kill-child --mount-proc bash "$0" "$@"
  ) &
  sandbox=$!
  # When the first process of a PID namespace exits, the kernel kills the others.
  trap 'kill $(cat /proc/$sandbox/task/$sandbox/children); wait $sandbox || exit 130' INT TERM HUP
  wait $sandbox
  exit
fi
trap 'exit 130' TERM
shift

# Mounted in the cgroup namespace, each hierarchy has the sandbox's cgroup as its root.
mount -t sysfs -o ro sysfs /sys
mount -t tmpfs tmpfs /sys/fs/cgroup
while read -r controllers mount _; do
  mkdir "$mount"
  if [[ $controllers == name=* ]]; then controllers=none,$controllers; fi
  mount -t cgroup -o "$controllers" cgroup "$mount"
done < <(hierarchies)

# Some of the paths that kubelet, containerd and the CNI plugins write to are not configurable.
mount -t tmpfs tmpfs /run
for path in /var/lib /var/log; do
  mkdir -p "$directory$path"
  mount --bind "$directory$path" $path
done

# These settings belong to the whole machine, and kubelet insists on its own values. It gets read-only copies.
for path in /proc/sys/{fs,kernel,vm}; do mount --bind -o ro "$path" "$path"; done
for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
  kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
  copy=$(mktemp /run/sysctl-XXXXXX)
  echo "${setting#*=}" >"$copy"
  mount --bind -o ro "$copy" "/proc/sys/${setting%=*}"
done

# The addresses are those of `cluster.ts`. The command resolves names as a pod in the default namespace does.
hostname machine
ip link set lo up
ip link add pods type bridge
ip address add 10.244.0.1/24 dev pods
ip link set pods up
ip route add 10.96.0.0/24 dev pods
printf '%s\n' "nameserver 10.244.0.1" "search default.svc.cluster.local svc.cluster.local cluster.local" \
  "options ndots:5" >/run/resolv.conf
mount --bind /run/resolv.conf /etc/resolv.conf

# The mounts were made private above, so this shares them only with the pods.
mount --make-rshared /

# As process 1, this shell also reaps orphans.
"$@" &
wait $!
