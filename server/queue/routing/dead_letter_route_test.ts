import { assertEquals } from "@std/assert";
import { levelOfSettings, queueSettings } from "../../../format/settings.ts";
import { routeOf } from "../../../format/rules/dead_letter_route.ts";

Deno.test("{localRoutingKey} needs level 4, and is part of a name before that", () => {
  const [local, wide] = ["a/{localRoutingKey}", "a/{routingKey}"]
    .map((deadLetterForward) => queueSettings({ deadLetterForward }));
  assertEquals([levelOfSettings(local!), levelOfSettings(wide!)], [4, 3]);
  assertEquals([routeOf(local!, 3), routeOf(local!, 4)], [{}, { byKey: true }]);
  assertEquals(routeOf(wide!, 3), { byKey: true });
});
