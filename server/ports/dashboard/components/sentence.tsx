/**
 * Formats text from the node: links message ids and converts times to the local time zone.
 *
 * @module
 */

import { messageLink } from "../state/route.ts";
import { formatTime } from "../format/numbers.ts";

const TIME = /(\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(?:\.\d+)?Z)/;

interface SentenceProps {
  readonly text: string;
  /** The queue whose messages the sentence may name. */
  readonly queue?: string;
}

export function Sentence({ text, queue }: SentenceProps) {
  return (
    <span class="sentence">
      {text.split(TIME).map((part, i) =>
        i % 2 === 1
          ? <time key={i} dateTime={part} title={part}>{formatTime(part)}</time>
          : queue === undefined
          ? part
          : withLinks(part, queue)
      )}
    </span>
  );
}

/** Links the ids of messages of a queue. */
function withLinks(text: string, queue: string) {
  const parts = text.split(`${queue}/`);
  return parts.map((part, i) => {
    const [id, place] = i === 0 ? [] : /^(\d+\/\d+)(?!\d)/.exec(part) ?? [];
    if (place === undefined) return i === 0 ? part : `${queue}/${part}`;
    const whole = `${queue}/${id}`;
    return [<a key={i} href={messageLink(whole)}>{whole}</a>, part.slice(id!.length)];
  });
}
