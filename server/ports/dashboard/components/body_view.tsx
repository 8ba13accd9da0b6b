/**
 * Displays a message body or a job result. It is always rendered as text, never as markup.
 *
 * @module
 */

import { useMemo, useState } from "preact/hooks";
import type { Body } from "../../http/common/shapes.ts";
import {
  type BodyFormat,
  bytesOf,
  escapeControls,
  formatsOf,
  hexDump,
  indented,
} from "../format/bodies.ts";
import { bytes } from "../format/numbers.ts";
import { Switch } from "./inputs.tsx";

/** The display limit in characters. Longer bodies are slow to render. */
const SHOWN_MAX = 100_000;

const NAMES: { readonly [F in BodyFormat]: string } = { text: "Text", json: "JSON", hex: "Hex" };

interface BodyViewProps {
  readonly message: Body;
  /** The file name of a download. */
  readonly name: string;
  readonly subject?: "Body" | "Result";
}

export function BodyView({ message, name, subject = "Body" }: BodyViewProps) {
  const noun = subject.toLowerCase();
  const forms = useMemo(() => formatsOf(message), [message.body, message.bodyBase64]);
  const [chosen, choose] = useState<BodyFormat | undefined>();
  const form = chosen !== undefined && forms.includes(chosen) ? chosen : forms[0]!;
  const whole = useMemo(() => bytesOf(message), [message.body, message.bodyBase64]);
  const shown = useMemo(() => {
    if (form === "hex") return hexDump(whole.subarray(0, SHOWN_MAX / 4));
    const text = message.body ?? "";
    return (form === "json" ? indented(text)! : text).slice(0, SHOWN_MAX);
  }, [form, whole]);
  const isTruncated = form === "hex" ? whole.length > SHOWN_MAX / 4 : shown.length === SHOWN_MAX;
  const save = () => {
    const url = URL.createObjectURL(new Blob([whole]));
    const link = Object.assign(document.createElement("a"), { href: url, download: name });
    link.click();
    URL.revokeObjectURL(url);
  };
  return (
    <div class="body">
      <div class="tools">
        <Switch
          label={`${subject} format`}
          choices={forms}
          value={form}
          onChange={choose}
          show={(one) => NAMES[one]}
        />
        <small>{bytes(whole.length)}</small>
        <button type="button" class="small" onClick={save}>Download</button>
      </div>
      {whole.length === 0 ? <p class="nothing">The {noun} is empty.</p> : (
        <pre
          tabIndex={0}
          aria-label={`${subject} as ${NAMES[form]}`}
        >{escapeControls(shown)}{isTruncated && `\n… truncated. Download the ${noun} to see all of it.`}</pre>
      )}
    </div>
  );
}
