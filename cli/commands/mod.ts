/**
 * The command list, from which help, shell completion and the command reference are generated.
 *
 * Declare a command with `clusterCommand()` if it connects to a cluster, and otherwise with
 * `defineCommand()`. Then add it to a section here. A file with several commands exports a list.
 * `cli/run.ts` loads a few commands without this list.
 *
 * @module
 */

import type { Command } from "../flags/command.ts";
import type { HelpSection } from "../flags/help.ts";
import { backup } from "./cluster/backup.ts";
import { backupCheck } from "./cluster/backup_check.ts";
import { backupRecordSuccess } from "./cluster/backup_record_success.ts";
import { batchCommands } from "./queue/batch.ts";
import { bench } from "./bench.ts";
import { benchRole } from "./bench_role.ts";
import { clusterEdit } from "./cluster/cluster_edit.ts";
import { memberCommands } from "./cluster/cluster_members.ts";
import { clusterFork } from "./cluster/cluster_fork.ts";
import { clusterRecover } from "./cluster/cluster_recover.ts";
import { clusterStatus } from "./cluster/cluster_status.ts";
import { upgradeCommands } from "./cluster/cluster_upgrade.ts";
import { kubernetesSecure } from "./cluster/kubernetes_secure.ts";
import { kubernetesStop } from "./cluster/kubernetes_stop.ts";
import { completion } from "./completion.ts";
import { connectionCommands } from "./cluster/connection.ts";
import { configCheck, configPrint } from "./config.ts";
import { definitionsCommands } from "./cluster/definitions.ts";
import { demo } from "./demo.ts";
import { dev } from "./dev.ts";
import { explain } from "./queue/explain.ts";
import { exportQueue } from "./queue/export.ts";
import { importQueue } from "./queue/import.ts";
import { jobCancel } from "./job/job_cancel.ts";
import { logDump } from "./log_dump.ts";
import { logInspect } from "./log_inspect.ts";
import { logSkip } from "./log_skip.ts";
import { logVerify } from "./log_verify.ts";
import { migrate } from "./migrate.ts";
import { msgGet } from "./queue/msg_get.ts";
import { msgHistory } from "./queue/msg_history.ts";
import { messageChangeCommands } from "./queue/msg_change.ts";
import { ping } from "./ping.ts";
import { pub } from "./queue/pub.ts";
import { queueAdd } from "./queue/queue_add.ts";
import { queueEdit } from "./queue/queue_edit.ts";
import { queueInfo } from "./queue/queue_info.ts";
import { queueLs } from "./queue/queue_ls.ts";
import { queueMove } from "./queue/queue_move.ts";
import { pauseCommands } from "./queue/queue_pause.ts";
import { deadLetterCommands } from "./queue/queue_dlq.ts";
import { redriveCommands } from "./queue/queue_dlq_redrives.ts";
import { queuePurge } from "./queue/queue_purge.ts";
import { queuePeek } from "./queue/queue_peek.ts";
import { queueReplay } from "./queue/queue_replay.ts";
import { queueRm } from "./queue/queue_rm.ts";
import { scheduleCommands } from "./queue/queue_schedule.ts";
import { request } from "./queue/request.ts";
import { quarantineCommands } from "./cluster/quarantine.ts";
import { restore } from "./cluster/restore.ts";
import { secureCommands } from "./secure.ts";
import { secureAdmin } from "./secure_admin.ts";
import { secureJoinToken } from "./secure_join.ts";
import { securePrepare } from "./secure_prepare.ts";
import { serve } from "./serve.ts";
import { simulate } from "./simulate.ts";
import { sub } from "./queue/sub.ts";
import { top } from "./top.ts";
import { policyCommands } from "./cluster/policy.ts";
import { subscriptionCommands } from "./topic/subscription.ts";
import { topicCommands } from "./topic/topic.ts";
import { userCommands } from "./user.ts";
import { verify } from "./verify.ts";
import { version } from "./version.ts";
import { jobLs } from "./job/job_ls.ts";
import { jobGet, jobWait } from "./job/job_status.ts";

/** The documented commands under their headings, with the everyday ones first. */
export const commandSections: readonly HelpSection[] = [
  { name: "running", title: "Run FlowMQ", commands: [serve, dev, demo] },
  { name: "messaging", title: "Publish and consume", commands: [pub, sub, request] },
  {
    name: "queues",
    title: "Manage queues",
    commands: [queueAdd, queueLs, queueInfo, queueEdit, ...pauseCommands, queuePurge, queueRm],
  },
  { name: "policies", title: "Policies", commands: policyCommands },
  {
    name: "migration",
    title: "Definitions and migration",
    commands: [...definitionsCommands, migrate],
  },
  {
    name: "topics",
    title: "Topics (pub/sub)",
    commands: [...topicCommands, ...subscriptionCommands],
  },
  {
    name: "messages",
    title: "Inspect and manage messages",
    commands: [queuePeek, msgGet, msgHistory, ...messageChangeCommands, queueReplay],
  },
  { name: "jobs", title: "Jobs", commands: [jobLs, jobGet, jobWait, jobCancel] },
  { name: "batches", title: "Job batches", commands: batchCommands },
  {
    name: "dead-letters",
    title: "Dead letters",
    commands: [...deadLetterCommands, ...redriveCommands],
  },
  { name: "schedules", title: "Schedules", commands: scheduleCommands },
  {
    name: "monitoring",
    title: "Monitor and troubleshoot",
    commands: [top, explain, clusterStatus, ping, verify],
  },
  { name: "connections", title: "Client connections", commands: connectionCommands },
  {
    name: "operations",
    title: "Configure, scale and upgrade",
    commands: [
      configCheck,
      configPrint,
      ...memberCommands,
      clusterEdit,
      queueMove,
      ...upgradeCommands,
    ],
  },
  {
    name: "recovery",
    title: "Back up and recover",
    commands: [
      exportQueue,
      importQueue,
      backup,
      backupCheck,
      backupRecordSuccess,
      restore,
      clusterRecover,
      clusterFork,
      logSkip,
      ...quarantineCommands,
    ],
  },
  {
    name: "security",
    title: "Security",
    commands: [...userCommands, ...secureCommands, secureJoinToken, secureAdmin],
  },
  {
    name: "storage",
    title: "Inspect a data directory",
    commands: [logInspect, logVerify, logDump],
  },
  { name: "tools", title: "Tools", commands: [bench, simulate, completion, version] },
];

/** All commands, including the hidden ones. */
export const commands: readonly Command[] = [
  ...commandSections.flatMap((section) => section.commands),
  benchRole,
  kubernetesSecure,
  kubernetesStop,
  securePrepare,
];
