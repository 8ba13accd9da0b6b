/** The guarantees of `docs/internals/design/quotas.md`, for random owners and requests. */

import { assert, assertEquals } from "@std/assert";
import * as fc from "fast-check";
import { decideMemory, diskHeadroom, type Growth } from "./decisions.ts";
import { Quotas, type Stated } from "../common/shares.ts";

const CAPACITY = 2 ** 28;
const MIB = 1 << 20;
const PARTITIONS = 4;
const SMALL_DISK = { ownerBytes: MIB, partitionBytes: MIB / PARTITIONS };

const size = fc.integer({ min: MIB, max: CAPACITY });
const policy = fc.tuple(fc.option(size, { nil: undefined }), fc.option(size, { nil: undefined }));

/**
 * An owner adds up to 64 equal requests to one partition, or frees it. The last owner is no tenant.
 */
const step = fc.record({
  owner: fc.nat(4),
  partition: fc.nat(PARTITIONS - 1),
  bytes: fc.integer({ min: 1, max: MIB }),
  count: fc.nat(64),
  shares: fc.constantFrom(1, 2),
});

const scenario = fc.tuple(
  fc.array(policy, { minLength: 4, maxLength: 4 }),
  fc.array(step, { minLength: 40, maxLength: 80 }),
);

type Scenario = typeof scenario extends fc.Arbitrary<infer Value> ? Value : never;

const sum = (numbers: readonly number[]): number => numbers.reduce((a, b) => a + b, 0);

/** Plays a scenario, and calls `check` with each request and its decision. */
function play(
  [policies, steps]: Scenario,
  admits: (growth: Growth) => boolean,
  check: (growth: Growth, isAdmitted: boolean) => void,
): void {
  const sizes = Array.from({ length: 5 }, () => Array<number>(PARTITIONS).fill(0));
  const stated = (tenant: number): Stated => policies[tenant]!;
  for (const { owner, partition, bytes, count, shares } of steps) {
    const own = sizes[owner]!;
    if (count === 0) own[partition] = 0;
    const quotas = new Quotas(CAPACITY, [0, 1, 2, 3], stated, (tenant) => sum(sizes[tenant]!));
    for (let i = 0; i < count; i++) {
      const usage = quotas.usage(
        sum(sizes.map(sum)),
        owner < 4 ? owner : undefined,
        own[partition]!,
      );
      const growth = { usage, addedBytes: bytes, shares };
      const isAdmitted = admits(growth);
      check(growth, isAdmitted);
      if (!isAdmitted) break;
      own[partition]! += bytes;
    }
  }
}

const RESOURCES: Record<string, (growth: Growth) => boolean> = {
  // The node's margin is taken to be unlimited, which is the worst case for a maximum.
  memory: (growth) => decideMemory(growth, PARTITIONS) !== "refused",
  "disk space": (growth) => diskHeadroom(growth, SMALL_DISK) > 0,
};

for (const [resource, admits] of Object.entries(RESOURCES)) {
  Deno.test(`a request within its owner's quota of ${resource} is admitted, whatever others use`, async () => {
    await fc.assert(
      fc.property(
        scenario,
        (one) =>
          play(one, admits, ({ usage: { owner }, addedBytes }, isAdmitted) => {
            const guaranteed = owner ? Math.min(owner.quota, owner.max / 1.1) : 0;
            assert(isAdmitted || (owner?.used ?? 0) + addedBytes > guaranteed);
          }),
      ),
      { numRuns: 30 },
    );
  });

  Deno.test(`an owner exceeds its maximum of ${resource} by one request and its small partitions`, async () => {
    await fc.assert(
      fc.property(scenario, (one) =>
        play(one, admits, ({ usage: { owner } }) => {
          const smallBytes = resource === "memory" ? CAPACITY / 128 : 2 * MIB;
          assert(owner === undefined || owner.used <= owner.max + MIB + smallBytes);
        })),
      { numRuns: 30 },
    );
  });

  Deno.test(`a borrower of ${resource} leaves the quotas that are reserved for others`, async () => {
    await fc.assert(
      fc.property(
        scenario,
        (one) =>
          play(one, admits, ({ usage: { used, reserved, owner, own } }, isAdmitted) => {
            const isBorrowing = own > 2 * MIB &&
              (owner === undefined || owner.used > 1.1 * owner.quota);
            assert(!isAdmitted || !isBorrowing || used + reserved < CAPACITY);
          }),
      ),
      { numRuns: 30 },
    );
  });
}

Deno.test("above its limit, only a small partition may use the margin of memory", () => {
  const owner = { used: 20 * MIB, quota: 8 * MIB, max: 16 * MIB };
  const decide = (own: number, siblings: number) => {
    const usage = { capacity: CAPACITY, used: 20 * MIB, reserved: 0, owner, own };
    return decideMemory({ usage, addedBytes: 1_000, shares: 1 }, siblings);
  };
  assertEquals(
    [decide(MIB / 2, 1), decide(MIB, 1), decide(MIB / 2, 2)],
    ["small", "refused", "refused"],
  );
});
