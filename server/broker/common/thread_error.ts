/**
 * An error from another thread of the node, rebuilt from its name and message.
 *
 * @module
 */

export class ThreadError extends Error {
  override readonly name: string;
  /** Whether this node's data is corrupt. Other nodes may have intact copies. */
  readonly isDamage: boolean;

  constructor(name: string, message: string, isDamage: boolean) {
    super(message);
    this.name = name;
    this.isDamage = isDamage;
  }
}
