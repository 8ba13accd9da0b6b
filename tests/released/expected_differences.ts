/**
 * The tests of the latest release that must fail against the current node (`own_tests.ts`).
 * If a program can depend on what such a test asserts, the changelog must list the change.
 *
 * @module
 */

export interface ExpectedDifference {
  readonly file: string;
  /** The name of a test, or of a step. */
  readonly test: string;
  /** Matches the error or its stack, so that the entry hides no earlier failure of the test. */
  readonly error: RegExp;
  readonly reason: string;
}

const TAGS_ACCEPTED = "Reserved tags take effect, as in 0.4.0, so they cause no warning.";
const TAGS_REPORTED = "Port settings are also reported as tags, which programs of 0.4.0 read.";
const NO_POOL = "Custom job ids count toward the memory budget, so their small pool never fills.";

export const EXPECTED_DIFFERENCES: readonly ExpectedDifference[] = [
  {
    file: "tests/cluster/http_input_test.ts",
    test: "an Idempotency-Key covers the options, may be quoted, and outlasts the upgrade",
    error: /\?delay=1s.*- +replayed.*\+ +422/s,
    reason: "A retry with a recomputed delay is a duplicate, as in 0.3.0, instead of an error.",
  },
  {
    file: "tests/cluster/http_input_test.ts",
    test: "reserved tags get a warning, and a cancellation rejects a body",
    error: /properties of null.*_test\.ts:292:/s,
    reason: TAGS_ACCEPTED,
  },
  {
    file: "tests/cluster/port_settings_test.ts",
    test: "replacing tags keeps SQS attributes and AMQP declarations",
    error: /- +"sqs:DeduplicationScope".*_test\.ts:46:/s,
    reason: TAGS_REPORTED,
  },
  {
    file: "tests/cluster/port_settings_test.ts",
    test: "below level 4, replacing tags keeps the reserved ones, and the upgrade moves them",
    error: /- +"sqs:DeduplicationScope".*_test\.ts:87:/s,
    reason: TAGS_REPORTED,
  },
  {
    file: "tests/cluster/port_settings_test.ts",
    test: "a tag with a reserved name changes nothing, and the client warns of it",
    error: /\+ +"sqs:DeduplicationScope".*_test\.ts:112:/s,
    reason: TAGS_ACCEPTED,
  },
  {
    file: "tests/cluster/stored_results_test.ts",
    test: "results survive a recovery, and a cluster at level 3 rejects their backup",
    error: /LaterVersionError.*inspectSurvivor/s,
    reason: "The test calls the release's offline recovery, which rejects a later feature level.",
  },
  {
    file: "tests/cluster/http_api_test.ts",
    test: "the API implements every operation of /openapi.json, and responses match its schemas",
    error: /^(?!.*\n\+ ).*- +"removeProducers"/s,
    reason: "The API has a new operation, and lacks none.",
  },
  {
    file: "tests/cluster/table_shares_test.ts",
    test: "one queue cannot take all the memory for custom job ids",
    error: /never filled/,
    reason: NO_POOL,
  },
  {
    file: "tests/cluster/tenant_shares_test.ts",
    test: "a tenant's custom job ids in many queues leave some of their pool for others",
    error: /never filled/,
    reason: NO_POOL,
  },
  {
    file: "tests/cluster/tenant_shares_test.ts",
    test: "reports of memory rank a tenant's many queues above another's larger queue",
    error: /has reached its share.*to not match: "\/or purge/s,
    reason: "A new tenant gets its whole quota, so purging its own queue is now the right advice.",
  },
];

/** The line that a test process prints when a difference occurs. */
export function noticeOf({ test, reason }: ExpectedDifference): string {
  return `Expected difference in "${test}": ${reason}`;
}
