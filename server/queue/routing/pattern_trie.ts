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
  /** The edge to this node. After `#`, the node can consume any word. */
  readonly word: string;
  /** An only child needs no map, which would take most of the memory of a long pattern. */
  children: Map<string, TrieNode<T>> | TrieNode<T> | undefined;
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
    for (const word of wordsOf(pattern)) node = node && childOf(node, word);
    return node?.value;
  }

  set(pattern: string, value: T): void {
    let node = this.#root;
    for (const word of wordsOf(pattern)) node = childOf(node, word) ?? addChild(node, word);
    node.value = value;
  }

  /** Removes a pattern that is present, and the nodes that only it used. */
  delete(pattern: string): void {
    const words = wordsOf(pattern);
    const path = [this.#root];
    for (const word of words) path.push(childOf(path.at(-1)!, word)!);
    let node = path.pop()!;
    node.value = undefined;
    while (path.length > 0 && node.value === undefined && node.children === undefined) {
      node = path.pop()!;
      const word = words.pop()!;
      if (node.children instanceof Map && node.children.size > 1) node.children.delete(word);
      else node.children = undefined;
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
      for (; node !== undefined && node.step !== this.#step; node = childOf(node, "#")) {
        // A trailing `#` matches whatever follows, so it takes no further steps.
        if (node.word !== "#" || node.children !== undefined) reached.push(node);
        else if (node.step < firstStep) values.push(node.value!);
        node.step = this.#step;
      }
    };
    reach(this.#root, active);
    for (const word of wordsOf(routingKey)) {
      const next: TrieNode<T>[] = [];
      this.#step++;
      for (const node of active) {
        if (node.word === "#") reach(node, next);
        reach(childOf(node, word), next);
        reach(childOf(node, "*"), next);
      }
      if (next.length === 0) return values;
      active = next;
    }
    for (const { value } of active) if (value !== undefined) values.push(value);
    return values;
  }
}

function childOf<T>({ children }: TrieNode<T>, word: string): TrieNode<T> | undefined {
  if (children instanceof Map) return children.get(word);
  return children?.word === word ? children : undefined;
}

function addChild<T>(node: TrieNode<T>, word: string): TrieNode<T> {
  const [child, { children }] = [newNode<T>(word), node];
  if (children instanceof Map) children.set(word, child);
  else node.children = children ? new Map([[children.word, children], [word, child]]) : child;
  return child;
}

function newNode<T>(word: string): TrieNode<T> {
  return { word, children: undefined, value: undefined, step: 0 };
}

function wordsOf(text: string): string[] {
  return text === "" ? [] : text.split(".");
}
