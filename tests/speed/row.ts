/**
 * The declaration of one workload of `deno task bench compare`.
 *
 * @module
 */

/** Measured values by label. A label ends with its unit, as in "publish p99, ms". */
export type Figures = Record<string, number>;

export interface Row {
  /** Selects the row in `--rows`. */
  readonly name: string;
  /** Runs the workload once, on fresh nodes of the executable at `program`. */
  measure(program: string): Promise<Figures>;
  /** What FlowMQ is judged against, such as another broker. Its figures use the same labels. */
  readonly reference?: {
    readonly name: string;
    measure(): Promise<Figures>;
  };
}
