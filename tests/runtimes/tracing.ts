/**
 * Runs one application with the OpenTelemetry SDK on Node, and with Deno's built-in support.
 *
 * @module
 */

import { assertEquals } from "@std/assert";
import type { ShellResult } from "../process/shell.ts";

export const tracingPackages: Readonly<Record<string, string>> = {
  // The SDK does not accept a newer API yet.
  "@opentelemetry/api": "1.9.1",
  "@opentelemetry/sdk-trace-node": "2.12.2",
};

export const tracingFiles: Readonly<Record<string, string>> = {
  "traced.mjs": `
    import assert from "node:assert/strict";
    import * as telemetry from "@opentelemetry/api";
    import { connect } from "@flowmq/flowmq";
    const { context, propagation, trace } = telemetry;
    const client = await connect(process.env.FLOWMQ_SERVER, { telemetry });
    await client.ensureQueue("mails", { maxDeliveries: 2 });
    await client.ensureQueue("orders", { feeds: [{ queue: "mails" }], feedsOnly: true });

    // Each story continues a remote trace that has a trace state and baggage.
    const tracer = trace.getTracer("shop");
    let stories = 0;
    function story(name, run) {
      const remote = propagation.extract(context.active(), {
        traceparent: "00-" + String(++stories).repeat(32) + "-1111111111111111-01",
        tracestate: "vendor=1",
        baggage: "tenant=7",
      });
      return tracer.startActiveSpan(name, {}, remote, (span) => run().finally(() => span.end()));
    }
    async function work(queue, maxJobs, handler) {
      const seen = [];
      await client.queue(queue).work(async (job) => {
        await new Promise((resolve) => setTimeout(resolve));
        const tenant = propagation.getBaggage(context.active())?.getEntry("tenant")?.value;
        seen.push([tenant, job.headers.tracestate]);
        return await handler(job);
      }, { maxJobs });
      // The spans of Deno do not inherit the trace state of their parent.
      const expected = seen.map(([, state]) => ["7", globalThis.Deno ? state : "vendor=1"]);
      assert.deepEqual(seen, expected, queue);
    }

    const mails = client.queue("mails");
    await story("order", () => client.queue("orders").publish("tea"));
    await work("mails", 2, (job) => {
      void job.nack({ delayMs: 0 });
      throw new RangeError("no stamp");
    });
    while ((await mails.deadLetters()).length === 0) await new Promise((go) => setTimeout(go, 10));
    await work("mails.dead", 1, (job) => job.release());
    assert.equal((await mails.redriveDeadLetters()).moved, 1);
    await work("mails", 1, (job) =>
      job.ack({ publish: [{ queue: "sent", body: job.body, headers: job.headers }] }));
    await work("sent", 1, () => tracer.startSpan("query").end());

    await Promise.all([
      story("ask", async () => assert.equal((await client.queue("prices").request("tea")).value, 3)),
      work("prices", 1, () => 3),
    ]);

    const rows = client.queue("rows");
    const writer = (await story("stream", async () => rows.writable())).getWriter();
    await writer.write("a");
    await writer.close();
    await story("batch", () => rows.publishBatch([{ body: "b" }]));
    await story("import", async () => await (await rows.producer("importer")).publish("c"));
    await work("rows", 3, () => {});
    await client.close();`,
  "traced_node.mjs": `
    import { InMemorySpanExporter, NodeTracerProvider, SimpleSpanProcessor }
      from "@opentelemetry/sdk-trace-node";
    const exporter = new InMemorySpanExporter();
    const provider = new NodeTracerProvider({ spanProcessors: [new SimpleSpanProcessor(exporter)] });
    provider.register();
    await import("./traced.mjs");
    await provider.forceFlush();
    console.log(JSON.stringify(exporter.getFinishedSpans().map((span) => ({
      name: span.name,
      spanId: span.spanContext().spanId,
      parentSpanId: span.parentSpanContext?.spanId,
      kind: span.kind + 1,
      links: span.links.map(({ context }) => ({ spanId: context.spanId })),
      attributes: Object.entries(span.attributes)
        .map(([key, stringValue]) => ({ key, value: { stringValue } })),
    }))));`,
  "traced_types.ts": `
    import * as telemetry from "@opentelemetry/api";
    import { connect } from "@flowmq/flowmq";
    export const client = connect("127.0.0.1:7400", { telemetry });`,
};

/** A span in the JSON encoding of OTLP. */
interface Span {
  readonly name: string;
  readonly spanId: string;
  readonly parentSpanId?: string;
  readonly kind: number;
  readonly links?: readonly { readonly spanId: string }[];
  readonly attributes?: readonly { key: string; value: { stringValue?: string } }[];
}

interface Export {
  readonly resourceSpans: readonly { scopeSpans: readonly { spans: readonly Span[] }[] }[];
}

type Run = (line: string) => Promise<ShellResult>;

const KINDS = ["", "", "[server]", "[client]", "[producer]", "[consumer]"];

/** The traces of the application. An arrow is a link. */
const TRACES = `
ask
  request prices [producer] -> reply
    process prices [consumer] -> request prices
      ack prices [client]
      reply [producer]
batch
  publish rows [producer]
    process rows [consumer] -> publish rows
      ack rows [client]
import
  publish rows [producer]
    process rows [consumer] -> publish rows
      ack rows [client]
order
  publish orders [producer]
    process mails [consumer] -> publish orders
      ack mails [client]
      publish sent [producer]
        process sent [consumer] -> publish sent
          ack sent [client]
          query
    process mails [consumer] RangeError -> publish orders
      nack mails [client]
    process mails [consumer] RangeError -> publish orders
      nack mails [client]
    process mails.dead [consumer] -> publish orders
      release mails.dead [client]
stream
  publish rows [producer]
    process rows [consumer] -> publish rows
      ack rows [client]`;

function treeOf(spans: readonly Span[]): string {
  const byId = new Map(spans.map((span) => [span.spanId, span]));
  const childrenOf = (parent: Span | undefined, indent: string): string =>
    spans.filter(({ parentSpanId = "" }) => byId.get(parentSpanId) === parent).map((span) => {
      const error = span.attributes?.find(({ key }) => key === "error.type")?.value.stringValue;
      const links = (span.links ?? []).map(({ spanId }) => `-> ${byId.get(spanId)?.name}`);
      const words = [span.name, KINDS[span.kind], error, ...links].filter(Boolean);
      return `\n${indent}${words.join(" ")}${childrenOf(span, `${indent}  `)}`;
    }).sort().join("");
  return childrenOf(undefined, "");
}

export async function checkTracingOnNode(run: Run): Promise<void> {
  const { stdout, stderr } = await run("node traced_node.mjs");
  assertEquals(stderr, "");
  assertEquals(treeOf(JSON.parse(stdout)), TRACES);
}

export async function checkTracingOnDeno(run: Run): Promise<void> {
  const spans: Span[] = [];
  const listen = { hostname: "127.0.0.1", port: 0, onListen() {} };
  await using collector = Deno.serve(listen, async (request) => {
    const { resourceSpans = [] }: Partial<Export> = await request.json();
    spans.push(
      ...resourceSpans.flatMap(({ scopeSpans }) => scopeSpans.flatMap((one) => one.spans)),
    );
    return Response.json({});
  });
  const { code, stderr } = await run(
    "OTEL_DENO=true OTEL_EXPORTER_OTLP_PROTOCOL=http/json " +
      `OTEL_EXPORTER_OTLP_ENDPOINT=http://127.0.0.1:${collector.addr.port} ` +
      `DENO_NO_UPDATE_CHECK=1 '${Deno.execPath()}' run -A --no-lock traced.mjs`,
  );
  assertEquals([code, stderr], [0, ""]);
  assertEquals(treeOf(spans), TRACES);
}
