/**
 * The parsers of the commands. A row's time includes the start of the process.
 *
 * @module
 */

import { BODY_FILE_LIMIT } from "../../../../cli/commands/queue/queue_schedule.ts";
import { DEFINITIONS_LIMIT, VALUES_MAX } from "../../../../cli/definitions/syntax/limits.ts";
import { CONFIG_LIMIT } from "../../../../cli/flags/config_file.ts";
import { LINE_VALUES_MAX } from "../../../../cli/messages/message_source.ts";
import { SECRET_LIMIT } from "../../../../cli/node/secret_file.ts";
import { formatCount } from "../../../../cli/terminal/format.ts";
import { writeSize } from "../../../../lib/text/sizes.ts";
import { frameBytesMax } from "../../../../lib/wire/format/limits.ts";
import { commandRow } from "../command_row.ts";
import type { ParserRow } from "../row.ts";

/** The command ends with exit code 3 after it has read the file, so planning is not measured. */
const READ_DEFINITIONS = 'definitions diff "$FILE" --server "$SILENT_SERVER" --timeout 100ms';

function repeat(count: number, text: (at: number) => string): string {
  return Array.from({ length: count }, (_, at) => text(at)).join("");
}

/** A row whose limit is a size. The text is padded, and the larger input has it ten times. */
function sizeRow(name: string, bytes: number, command: string, text: () => string): ParserRow {
  const limit = writeSize(bytes).replace(/\D/, " $&");
  return commandRow(name, limit, command, (path, scale) => {
    const content = new TextEncoder().encode(text().padEnd(bytes).slice(0, bytes));
    for (let i = 0; i < scale; i++) Deno.writeFileSync(path, content, { append: true });
  });
}

function textRow(
  name: string,
  limit: string,
  command: string,
  text: (scale: number) => string,
): ParserRow {
  return commandRow(
    name,
    limit,
    command,
    (path, scale) => Deno.writeTextFileSync(path, text(scale)),
  );
}

function rabbitMqExport(count: number): string {
  const queue = { vhost: "/", durable: true, auto_delete: false };
  const queues = Array.from({ length: count }, (_, at) => ({
    ...queue,
    name: `shop.orders.queue-${at}`,
    arguments: { "x-queue-type": "quorum" },
  }));
  return JSON.stringify({ rabbit_version: "4.1.0", queues });
}

function yamlQueues(count: number, tags: string): string {
  return `queues:\n${repeat(count, (at) => `  - name: q${at}\n    tags:\n${tags}`)}`;
}

export const rows: readonly ParserRow[] = [
  textRow(
    "Definitions: a RabbitMQ export",
    "a sample of 40,000 queues",
    READ_DEFINITIONS,
    (scale) => rabbitMqExport(40_000 * scale),
  ),
  textRow(
    "Definitions: a YAML file",
    "a sample of 10,000 queues",
    READ_DEFINITIONS,
    (scale) => yamlQueues(10_000 * scale, "      team: shop\n"),
  ),
  textRow(
    "Definitions: a full cluster",
    "a sample of 100,000 queues and 100,000 subscriptions",
    READ_DEFINITIONS,
    (scale) =>
      yamlQueues(100_000 * scale, "      team: shop\n") + "subscriptions:\n" +
      repeat(100_000 * scale, (at) => `  - topic: t${at % 100}\n    target: q${at}\n`),
  ),
  sizeRow(
    "Definitions: size",
    DEFINITIONS_LIMIT.bytesMax,
    READ_DEFINITIONS,
    () => yamlQueues(100_000, `      note: ${"a".repeat(1_300)}\n`),
  ),
  textRow(
    "Definitions: lines and values",
    formatCount(VALUES_MAX),
    READ_DEFINITIONS,
    (scale) =>
      scale === 1
        ? yamlQueues(VALUES_MAX / 50 - 1, repeat(48, (at) => `      t${at}: a\n`))
        : `[${"0,".repeat(VALUES_MAX * scale)}]`,
  ),
  sizeRow(
    "Config file",
    CONFIG_LIMIT.bytesMax,
    'config check "$FILE"',
    () => repeat(23_000, (at) => `k${at} = 1\n`),
  ),
  sizeRow(
    "PEM file",
    SECRET_LIMIT.bytesMax,
    'queue ls --tls-ca "$FILE" --timeout 100ms',
    () => "-----BEGIN CERTIFICATE-----\n".padEnd(SECRET_LIMIT.bytesMax, "A"),
  ),
  sizeRow(
    "Schedule: `--file`",
    BODY_FILE_LIMIT.bytesMax,
    'queue schedule add q --every 1h --file "$FILE"',
    () => "a",
  ),
  sizeRow("`pub`: line", frameBytesMax, 'pub q < "$FILE"', () => "a"),
  sizeRow("`pub --whole`", frameBytesMax, 'pub q --whole < "$FILE"', () => "a"),
  sizeRow(
    "`import`, `pub --from-json`: line",
    frameBytesMax,
    'import q "$FILE"',
    () => `{"body":"${"a".repeat(frameBytesMax - 11)}"}`,
  ),
  textRow(
    "`import`, `pub --from-json`: values in a line",
    formatCount(LINE_VALUES_MAX),
    'import q "$FILE"',
    (scale) => `[${"{},".repeat(LINE_VALUES_MAX * scale / 2 - 2)}0]`,
  ),
  sizeRow("Backup: header line", 1024 * 1024, 'backup check "$FILE"', () => "a"),
  sizeRow("`sub --exec`: result", 64 * 1024, `sub q --count 1 --exec 'cat "$FILE"'`, () => "a"),
];
