#!/bin/sh
# Streams a backup of a FlowMQ cluster to S3, or any other rclone remote, and keeps the newest KEEP.
#
#   backup-to-s3.sh s3:my-bucket/flowmq 48
#
# flowmq reads FLOWMQ_SERVER, FLOWMQ_TOKEN_FILE and FLOWMQ_TLS_CA. rclone reads its config file or
# RCLONE_CONFIG_* variables. The script writes no local file. See docs/operations/backups.md.

set -eu

fail() {
  echo "backup-to-s3: $1" >&2
  exit 1
}

[ $# -eq 2 ] || fail "usage: backup-to-s3.sh REMOTE:BUCKET/PATH KEEP"
folder=${1%/}
keep=$2
case $folder in
  *:?*) ;;
  *) fail "\"$folder\" is not an rclone remote with a bucket, such as s3:my-bucket/flowmq" ;;
esac
case $keep in
  '' | 0* | *[!0-9]* | ??????????*) fail "KEEP is \"$keep\": expected a number of backups, 1 or more" ;;
esac

# Names sort by time. The random part keeps overlapping runs apart, also on different machines.
name=flowmq-$(date -u +%Y%m%dT%H%M%SZ)-$(od -An -N4 -tx1 /dev/urandom | tr -d ' \n').backup
pattern='^flowmq-[0-9]{8}T[0-9]{6}Z-[0-9a-f]{8}\.backup$'
unfinished=$folder/$name.unfinished

# rclone stores a truncated stream without an error, and POSIX sh reports only the last status of a
# pipeline, so flowmq reports its success on descriptor 3.
if ! taken=$({ { flowmq backup - --no-record && echo yes >&3; } | rclone rcat "$unfinished" >&2; } 3>&1) ||
  [ "$taken" != yes ]; then
  rclone deletefile --retries 1 --low-level-retries 1 "$unfinished" 2>/dev/null || true
  fail "the backup or its upload failed; the earlier backups in $folder are unchanged"
fi

rclone moveto "$unfinished" "$folder/$name"
# On S3, moveto can succeed without a source, which it takes for an empty directory.
files=$(rclone lsf --files-only "$folder")
echo "$files" | grep -qxF "$name" || fail "$folder/$name is missing after its upload"
echo "$folder/$name"
flowmq backup record-success >&2

# A backup is deleted only if KEEP newer ones exist, so overlapping runs cannot delete them all. The
# new one stays even if a wrong clock has dated others in the future.
expired=$(echo "$files" | grep -E "$pattern" | LC_ALL=C sort -r | sed -e "1,${keep}d" -e "/^$name\$/d")
[ -z "$expired" ] || echo "$expired" | rclone delete --files-from-raw - "$folder"

# Uploads of runs that were killed.
rclone delete --max-depth 1 --min-age 24h --include '/flowmq-*.backup.unfinished' "$folder"
