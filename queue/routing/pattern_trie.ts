/**
 * Routing key patterns, with the rules of RabbitMQ's topic exchanges: words are separated by dots,
 * `*` matches exactly one word, and `#` matches zero or more. The empty string has no words, but
 * `.` has two empty words, and `*` matches an empty word.
 *
 * A lookup advances a set of nodes word by word, without backtracking. It visits each node at most
 * once per word, even for patterns such as `#.a.#.a.#`.
 *
 * @module
 */

interface TrieNode<T> {
  /** Whether the edge to this node is `#`, so that the node can consume any word. */
  readonly repeats: boolean;
  children: Map<string, TrieNode<T>> | undefined;
  value: T | undefined;
  /** The last lookup step that reached this node. */
  step: number;
}

const NO_VALUES: readonly never[] = Object.freeze([]);

/** A map from patterns to values, which also finds all patterns that match a routing key. */
export class PatternTrie<T> {
  readonly #root = newNode<T>("");
  #step = 0;

  get(pattern: string): T | undefined {
    let node: TrieNode<T> | undefined = this.#root;
    for (const word of wordsOf(pattern)) node = node?.children?.get(word);
    return node?.value;
  }

  set(pattern: string, value: T): void {
    let node = this.#root;
    for (const word of wordsOf(pattern)) {
      const children = node.children ??= new Map();
      if (!children.has(word)) children.set(word, newNode(word));
      node = children.get(word)!;
    }
    node.value = value;
  }

  /** Removes a pattern that is present, and the nodes that only it used. */
  delete(pattern: string): void {
    const words = wordsOf(pattern);
    const path = [this.#root];
    for (const word of words) path.push(path.at(-1)!.children!.get(word)!);
    let node = path.pop()!;
    node.value = undefined;
    while (path.length > 0 && node.value === undefined && node.children === undefined) {
      node = path.pop()!;
      node.children!.delete(words.pop()!);
      if (node.children!.size === 0) node.children = undefined;
    }
  }

  /** The values of all patterns that match. */
  match(routingKey: string): readonly T[] {
    if (this.#root.children === undefined && this.#root.value === undefined) return NO_VALUES;
    let active: TrieNode<T>[] = [];
    const values: T[] = [];
    const firstStep = ++this.#step;
    // Adds a node, and the nodes behind it that `#` reaches without consuming a word.
    const reach = (node: TrieNode<T> | undefined, reached: TrieNode<T>[]): void => {
      for (; node !== undefined && node.step !== this.#step; node = node.children?.get("#")) {
        // A trailing `#` matches whatever follows, so it takes no further steps.
        if (!node.repeats || node.children !== undefined) reached.push(node);
        else if (node.step < firstStep) values.push(node.value!);
        node.step = this.#step;
      }
    };
    reach(this.#root, active);
    for (const word of wordsOf(routingKey)) {
      const next: TrieNode<T>[] = [];
      this.#step++;
      for (const node of active) {
        if (node.repeats) reach(node, next);
        reach(node.children?.get(word), next);
        reach(node.children?.get("*"), next);
      }
      if (next.length === 0) return values;
      active = next;
    }
    for (const { value } of active) if (value !== undefined) values.push(value);
    return values;
  }
}

function newNode<T>(word: string): TrieNode<T> {
  return { repeats: word === "#", children: undefined, value: undefined, step: 0 };
}

function wordsOf(text: string): string[] {
  return text === "" ? [] : text.split(".");
}
