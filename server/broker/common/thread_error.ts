/**
 * An error from another thread of the node, rebuilt from its name and message.
 *
 * @module
 */

/** How a node recovers from damage to its own data, if other nodes have copies. */
export type Remedy = "restart" | "discard";

export class ThreadError extends Error {
  override readonly name: string;
  readonly remedy: Remedy | undefined;

  constructor(name: string, message: string, remedy: Remedy | undefined) {
    super(message);
    this.name = name;
    this.remedy = remedy;
  }
}
