import { assertEquals } from "@std/assert";
import { Parts } from "./parts.ts";

function addPart(parts: Parts, isDormant: boolean) {
  const part = {
    isDormant,
    sweeps: 0,
    busyChecks: 0,
    hasWork: false,
    sweep: () => void part.sweeps++,
    isBusy: () => ++part.busyChecks > 0 && part.hasWork,
    finish: () => Promise.resolve(),
    abandon() {},
  };
  parts.add(part);
  return part;
}

function sweep(parts: Parts, times: number): void {
  for (let i = 0; i < times; i++) parts.sweep(0);
}

Deno.test("a dormant part is swept once per second, or every ten seconds if there are many", () => {
  const parts = new Parts();
  const [awake, dormant] = [addPart(parts, false), addPart(parts, true)];
  sweep(parts, 100);
  assertEquals([awake.sweeps, dormant.sweeps], [100, 10]);
  for (let i = 0; i < 100; i++) addPart(parts, true);
  sweep(parts, 100);
  assertEquals([awake.sweeps, dormant.sweeps], [200, 11]);
});

Deno.test("sweeps resume after a wake, or after a full sweep if the wake was missed", () => {
  const parts = new Parts();
  const all = [addPart(parts, true), addPart(parts, true), addPart(parts, true)] as const;
  const [woken, missed, deleted] = all;
  sweep(parts, 1);
  parts.wake(woken);
  missed.isDormant = false;
  parts.delete(deleted);
  parts.wake(deleted);
  sweep(parts, 14);
  assertEquals(all.map(({ sweeps }) => sweeps), [14, 6, 0]);
});

Deno.test("idle parts are not checked for work while another part stays busy", () => {
  const parts = new Parts();
  const [idle, busy] = [addPart(parts, true), addPart(parts, true)];
  busy.hasWork = true;
  assertEquals([parts.isBusy(), parts.isBusy(), idle.busyChecks], [true, true, 1]);
  parts.delete(busy);
  assertEquals(parts.isBusy(), false);
});
