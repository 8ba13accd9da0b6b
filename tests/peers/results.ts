/**
 * The results of the job benchmark, as stored in `docs/guide/jobs.json`.
 *
 * @module
 */

/** One measurement: a system at one number of jobs in flight. */
export interface Run {
  /** The jobs that were published. Each ran at least once. */
  readonly jobs: number;
  /** The time from the first publish until the last job ran. */
  readonly seconds: number;
  readonly redeliveries: number;
}

export interface LoadResult {
  readonly inFlight: number;
  /** The median of the runs. */
  readonly jobsPerSecond: number;
  /** One run for each round. */
  readonly runs: readonly Run[];
}

export interface SystemResult {
  readonly name: string;
  /** The deployment, such as "3 nodes". */
  readonly setup: string;
  readonly versions: Readonly<Record<string, string>>;
  /** The settings that affect speed or durability. All others have their defaults. */
  readonly settings: Readonly<Record<string, string>>;
  readonly loads: readonly LoadResult[];
}

export interface Results {
  readonly date: string;
  readonly machine: {
    readonly cpu: string;
    readonly cores: number;
    readonly memoryGiB: number;
    readonly os: string;
    readonly node: string;
  };
  readonly rounds: number;
  /** How long each run publishes. */
  readonly seconds: number;
  readonly systems: readonly SystemResult[];
}

/** The median rate of the runs, in jobs per second. */
export function medianRate(runs: readonly Run[]): number {
  const rates = runs.map(({ jobs, seconds }) => jobs / seconds).sort((a, b) => a - b);
  const middle = (rates.length - 1) / 2;
  return Math.round((rates[Math.floor(middle)]! + rates[Math.ceil(middle)]!) / 2);
}
