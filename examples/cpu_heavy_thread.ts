/** The thread of `cpu_heavy.ts`. It counts primes, and never yields to its event loop. */

interface Task {
  readonly input: { readonly below: number };
  /** Its only element becomes 1 when the job is aborted. */
  readonly aborted: Int32Array;
}

self.addEventListener("message", (event) => {
  const { input: { below }, aborted } = (event as MessageEvent<Task>).data;
  // An error fails the job's attempt.
  if (!Number.isSafeInteger(below)) throw new TypeError(`below must be an integer: ${below}`);
  let count = 0;
  for (let candidate = 2; candidate < below && Atomics.load(aborted, 0) === 0; candidate++) {
    if (isPrime(candidate)) count++;
  }
  // After an abort, the main thread discards this partial result.
  (self as unknown as Worker).postMessage(count);
});

function isPrime(candidate: number): boolean {
  for (let divisor = 2; divisor * divisor <= candidate; divisor++) {
    if (candidate % divisor === 0) return false;
  }
  return true;
}
