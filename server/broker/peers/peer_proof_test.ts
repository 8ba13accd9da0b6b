import { assert, assertEquals } from "@std/assert";
import { PeerProofs } from "./peer_proof.ts";

/** Bytes that differ from call to call, and from node to node. */
function bytesOf(node: number): (length: number) => Uint8Array {
  let count = 0;
  return (length) => new Uint8Array(length).fill(node * 16 + count++);
}

const [one, two] = [new PeerProofs(1, "s", bytesOf(1)), new PeerProofs(2, "s", bytesOf(2))];

/** Whether `verifier` accepts one of the responses of `prover`. */
function proves(prover: PeerProofs, from: number, verifier: PeerProofs, to: number): boolean {
  return prover.responsesTo(to)
    .some((answer) => verifier.accepts(from, answer, prover.challengeFor(to)));
}

Deno.test("a node with the challenge and the secret authenticates", () => {
  assert(!proves(two, 2, one, 1));
  two.challenged(1, one.challengeFor(2));
  assert(proves(two, 2, one, 1));
  const [answer] = two.responsesTo(1);
  const again = one.challengeFor(2);
  assert(!one.accepts(3, answer!, again), "it names the one who answers");
  const impostor = new PeerProofs(2, "guessed", bytesOf(2));
  impostor.challenged(1, one.challengeFor(2));
  assert(!proves(impostor, 2, one, 1));
});

Deno.test("many impostors do not lock out the real node", () => {
  const flood = () => {
    for (let i = 0; i < 100; i++) two.challenged(1, new Uint8Array(32).fill(100 + i));
  };
  two.challenged(1, one.challengeFor(2));
  one.challenged(2, two.challengeFor(1));
  flood();
  assert(!proves(two, 2, one, 1));
  assert(proves(one, 1, two, 2));
  assert(proves(two, 2, one, 1), "now it is known which challenge is that of the node");
  flood();
  assert(proves(two, 2, one, 1));
  assertEquals(two.responsesTo(1).length, 5);
});

Deno.test("signing an address or a removal requires the secret", () => {
  const seal = two.signAddress("b:7402")!;
  assert(one.verifyAddress(2, "b:7402", seal));
  assert(!one.verifyAddress(2, "c:7402", seal));
  assert(!one.verifyAddress(3, "b:7402", seal));
  assert(two.verifyRemoval("c", one.signRemoval(2, "c")));
  assert(!two.verifyRemoval("c", one.signRemoval(3, "c")));
  assert(!two.verifyRemoval("d", one.signRemoval(2, "c")));
  const withoutSecret = new PeerProofs(2, "", bytesOf(2));
  assertEquals(withoutSecret.signAddress("b:7402"), undefined);
  assert(!withoutSecret.verifyAddress(2, "b:7402", new Uint8Array(32)));
});
