/**
 * Proposes a change of settings unless it would delete data unasked. Two changes that are each
 * harmless can delete data together, so a change is checked against the settings that it will meet.
 *
 * @module
 */

import { describeLoss } from "../../../format/rules/edit_effects.ts";
import { settingsDifferences } from "../../../format/settings.ts";
import { type ChangedSettings, relatedQueues } from "../../queue/catalog/edit_risks.ts";
import type { Shard } from "../shard/shard.ts";
import { withLosses } from "./edit_losses.ts";
import type { ShardCall } from "./shard_call.ts";

interface GuardedChange {
  readonly changes: ChangedSettings;
  readonly acceptLoss: boolean | undefined;
  /** How to apply the change anyway, for the error message. */
  readonly remedy: string;
  /** Must call `ended` whatever the outcome. */
  propose(ended: () => void): void;
  /** Serves the request again, because the settings that it has read are outdated. */
  restart(): void;
}

/** A change that is proposed, but not applied yet. */
interface Proposal {
  readonly changed: ReadonlySet<string>;
  readonly related: ReadonlySet<string>;
  readonly ended: Promise<void>;
}

const proposals = new WeakMap<Shard, Set<Proposal>>();

export function proposeUnlessLoss(call: ShardCall, change: GuardedChange): void {
  const { changes } = change;
  const catalog = call.shard.machine.catalog!;
  const pending = proposals.getOrInsert(call.shard, new Set());
  const changed = new Set(
    changes.keys().filter((name) => {
      const before = catalog.find(name)?.settings;
      return before === undefined || settingsDifferences(before, changes.get(name)!).length > 0;
    }),
  );
  const related = relatedQueues(catalog, changes);
  const propose = (): void => {
    const { promise: ended, resolve } = Promise.withResolvers<void>();
    const proposal = { changed, related, ended };
    pending.add(proposal);
    change.propose(() => {
      pending.delete(proposal);
      resolve();
    });
  };
  if (change.acceptLoss) return propose();
  const checked = new Map(related.values().map((name) => [name, catalog.find(name)?.settings]));
  withLosses(call, changes, (losses) => {
    const earlier = pending.values().find((other) =>
      !other.changed.isDisjointFrom(related) || !other.related.isDisjointFrom(changed)
    );
    if (earlier !== undefined) return void earlier.ended.then(() => call.read(change.restart));
    const isOutdated = relatedQueues(catalog, changes).values()
      .some((name) => catalog.find(name)?.settings !== checked.get(name));
    if (isOutdated) return change.restart();
    if (losses.length === 0) return propose();
    const lost = losses.map((one) => `${describeLoss(one)} of queue ${JSON.stringify(one.queue)}`);
    call.reject(
      "dataLoss",
      `The new settings can delete ${lost.join(", ")}. Keep the current settings until that data ` +
        `is no longer needed, or ${change.remedy}`,
    );
  });
}
