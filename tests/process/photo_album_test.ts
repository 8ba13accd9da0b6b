/**
 * Runs the photo album example as its README does: with a real node, `sub --post` and tracing.
 *
 * @module
 */

import { assertEquals, assertStringIncludes } from "@std/assert";
import { Jimp } from "../../examples/photo_album/images.ts";
import { repositoryRoot } from "../paths.ts";
import { until } from "../waiting.ts";
import { processTest } from "./process_test_case.ts";

interface Span {
  readonly name: string;
  readonly traceId: string;
  readonly attributes: readonly { key: string; value: { stringValue?: string } }[];
}

/** The body of an OTLP export in JSON. Metrics and logs have no spans. */
interface Export {
  readonly resourceSpans?: readonly { scopeSpans: readonly { spans: readonly Span[] }[] }[];
}

/** The name of a span, with its path if it is an HTTP request. */
function labelOf({ name, attributes }: Span): string {
  const path = attributes.find(({ key }) => key === "url.path")?.value.stringValue;
  return path === undefined ? name : `${name} ${path}`;
}

processTest("the photo album example notifies in one trace", { nodes: 1 }, async ({ shell }) => {
  const spans: Span[] = [];
  const local = { hostname: "127.0.0.1", port: 0, onListen(): void {} };
  await using collector = Deno.serve(local, async (request) => {
    const { resourceSpans = [] }: Export = await request.json();
    spans.push(...resourceSpans.flatMap((each) => each.scopeSpans).flatMap((each) => each.spans));
    return Response.json({});
  });

  const secret = `FLOWMQ_POST_SECRET=whsec_${btoa("a secret of thirty-two bytes, ok")}`;
  const tracing =
    "OTEL_DENO=true OTEL_EXPORTER_OTLP_PROTOCOL=http/json OTEL_BSP_SCHEDULE_DELAY=50 " +
    `OTEL_EXPORTER_OTLP_ENDPOINT=http://127.0.0.1:${collector.addr.port}`;
  const main = `${repositoryRoot}examples/photo_album/main.ts`;
  await using app = shell.start(
    `${secret} ${tracing} PORT=0 exec '${Deno.execPath()}' run -A '${main}' 2>&1`,
  );
  const [origin] = await app.printed(/(?<=Listening on )http:\/\/127\.0\.0\.1:\d+/);
  await using sub = shell.start(
    `${secret} exec flowmq sub notifications --post ${origin}/webhook --count 1`,
  );

  const image = new Jimp({ width: 400, height: 300, color: 0x3388ffff });
  const body = new FormData();
  body.set("title", "Trip");
  body.append("photos", new File([new Uint8Array(await image.getBuffer("image/png"))], "a.png"));
  body.append("photos", new File([new Uint8Array(await image.getBuffer("image/jpeg"))], "b.jpg"));
  await (await fetch(`${origin}/albums`, { method: "POST", headers: { origin }, body })).text();

  assertEquals((await sub.result()).code, 0);
  const gallery = await (await fetch(`${origin}/gallery`)).text();
  assertStringIncludes(gallery, "400 × 300");
  assertStringIncludes(gallery, "Album &quot;Trip&quot; completed. Thumbnails: 2.");

  const steps = [
    "POST /albums",
    "process uploads",
    "process thumbnails",
    "process albums",
    "publish banner",
    "POST /webhook",
  ];
  await until("all spans are exported", () => {
    return steps.every((step) => spans.some((span) => labelOf(span) === step));
  });
  const traces = spans.filter((span) => steps.includes(labelOf(span))).map((span) => span.traceId);
  assertEquals(new Set(traces).size, 1);

  app.signal("SIGTERM");
  assertEquals((await app.result()).code, 0, app.stdout);
});
