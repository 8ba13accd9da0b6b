/**
 * Prints the progress and result of `flowmq demo`.
 *
 * @module
 */

import type { DemoListener, DemoResult } from "./demo_run.ts";
import type { DeliveryLedger } from "../bench/delivery_ledger.ts";
import { formatCount, formatMany, formatMs } from "../terminal/format.ts";
import type { LocalCluster } from "../local_cluster/local_cluster.ts";
import { ProgressLine } from "../terminal/progress.ts";
import type { Output } from "../terminal/terminal.ts";

const indent = "     ";

export class DemoNarrator implements DemoListener {
  readonly #out: Output;
  readonly #progress: ProgressLine;
  readonly #total: number;
  readonly #what: string;
  #step = 0;

  /**
   * `total` is the message count, and `what` describes the messages, such as "lines of app.log".
   */
  constructor(out: Output, total: number, what: string) {
    this.#out = out;
    this.#progress = new ProgressLine(out);
    this.#total = total;
    this.#what = what;
  }

  /** Prints the introduction. */
  begin(nodes: number): void {
    const { bold, dim } = this.#out.paint;
    this.#out.line("");
    this.#out.line(
      `${bold("FlowMQ")} ${dim(`${nodes} nodes, a publisher, two consumers, and a kill -9`)}`,
    );
  }

  started(cluster: LocalCluster, ms: number): void {
    this.#printStep(`${formatMany(cluster.nodes.length, "node")} started in ${formatMs(ms)}`);
    for (const node of cluster.nodes) {
      this.#printLine(
        `node ${node.id}  ${node.clientAddress}  ${this.#out.paint.dim(`process ${node.pid}`)}`,
      );
    }
  }

  leading(nodeId: number, term: number): void {
    this.#printLine(`node ${nodeId} is the leader ${this.#out.paint.dim(`(term ${term})`)}`);
    this.#printStep(
      `Publishing ${formatCount(this.#total)} ${this.#what}; two consumers share them`,
    );
  }

  progress({ confirmed, acked }: DeliveryLedger): void {
    this.#progress.update(() => {
      const width = 24;
      const filled = Math.round(confirmed / this.#total * width);
      const bar = "█".repeat(filled) + "░".repeat(width - filled);
      return `${indent}${bar} ${formatCount(confirmed)} confirmed, ` +
        `${formatCount(acked)} acked`;
    });
  }

  killed(nodeId: number, { confirmed }: DeliveryLedger): void {
    const { bold, red } = this.#out.paint;
    this.#printStep(
      `${red(bold(`kill -9 node ${nodeId}`))}, the leader, after ` +
        `${formatCount(confirmed)} confirmed messages`,
    );
  }

  elected(nodeId: number, term: number, ms: number): void {
    this.#printLine(
      `node ${nodeId} is the leader ${this.#out.paint.dim(`(term ${term})`)}, elected ${
        formatMs(ms)
      } ` +
        "after the kill",
    );
  }

  paused(ms: number): void {
    this.#printLine(`publishing paused for ${this.#out.paint.bold(formatMs(ms))}`);
  }

  restarted(nodeId: number, ms: number, entriesBehind: number): void {
    this.#printStep(`Node ${nodeId} restarted, ready after ${formatMs(ms)}`);
    this.#printLine(`${formatMany(entriesBehind, "log entry", "log entries")} behind`);
  }

  caughtUp(nodeId: number, ms: number): void {
    this.#printLine(`node ${nodeId} has caught up, ${formatMs(ms)} after its restart`);
    this.#printStep("Processing the remaining messages");
  }

  /** Prints the verdict. */
  end(result: DemoResult): void {
    const { bold, dim, green, red } = this.#out.paint;
    const { verdict, consumers, failure, directory } = result;
    this.#printStep("Verdict");
    const shares = consumers.map((count, i) => `consumer ${i + 1}: ${formatCount(count)}`);
    const notes = {
      published: `in ${formatMs(result.seconds * 1_000)}`,
      confirmed: "on the disks of a majority",
      delivered: shares.join(", "),
      redelivered: "before their ack, which is allowed",
      acked: "",
      lost: "confirmed and never delivered",
      duplicated: "delivered again after their ack",
      corrupted: "body differs from what was published",
    };
    const names = Object.keys(notes) as (keyof typeof notes)[];
    const width = Math.max(...names.map((name) => formatCount(verdict[name]).length));
    for (const name of names) {
      const figure = formatCount(verdict[name]).padStart(width);
      const mustBeZero = ["lost", "duplicated", "corrupted"].includes(name);
      const mark = !mustBeZero ? " " : verdict[name] === 0 ? green("✓") : red("✗");
      this.#printLine(`${name.padEnd(11)} ${bold(figure)} ${mark} ${dim(notes[name])}`.trimEnd());
    }
    this.#out.line("");
    if (failure !== undefined) this.#printLine(red(failure));
    if (directory !== undefined) this.#printLine(`node data and logs are in ${directory}`);
    this.#printLine(
      verdict.ok
        ? green(bold("Nothing lost, and no acked message was redelivered."))
        : red(bold("The delivery guarantees were not met.")),
    );
    this.#out.line("");
  }

  #printStep(text: string): void {
    this.#step++;
    this.#progress.print("");
    this.#out.line(`  ${this.#out.paint.cyan(String(this.#step))}  ${text}`);
  }

  #printLine(text: string): void {
    this.#progress.print(indent + text);
  }
}
