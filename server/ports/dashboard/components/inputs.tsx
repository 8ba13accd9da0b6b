/**
 * The inputs of forms and toolbars.
 *
 * @module
 */

import type { ComponentChildren, InputHTMLAttributes } from "preact";
import { useEffect, useState } from "preact/hooks";

interface FieldProps {
  readonly label: string;
  /** Spans all columns of the form. */
  readonly isFull?: boolean;
  /** Makes it a text area with this many rows. */
  readonly rows?: number;
  /** The help text below the input. */
  readonly children?: ComponentChildren;
}

/** A labeled input of a form. */
export function Field(
  { label, isFull, rows, children, ...input }: FieldProps & InputHTMLAttributes,
) {
  return (
    <label class={isFull ? "full" : undefined}>
      {label}
      {rows === undefined
        ? <input autocomplete="off" {...input} />
        : <textarea name={input.name} rows={rows} spellcheck={false} />}
      {children && <small>{children}</small>}
    </label>
  );
}

interface SwitchProps<Choice> {
  readonly label: string;
  readonly choices: readonly Choice[];
  readonly value: Choice;
  readonly onChange: (choice: Choice) => void;
  /** Returns the content of a button. Defaults to the choice itself. */
  readonly show?: (choice: Choice) => ComponentChildren;
}

/** A row of buttons, of which one is pressed. */
export function Switch<Choice extends string>(props: SwitchProps<Choice>) {
  const { label, choices, value, onChange, show = String } = props;
  return (
    <span class="switch" role="group" aria-label={label}>
      {choices.map((one) => (
        <button type="button" key={one} aria-pressed={one === value} onClick={() => onChange(one)}>
          {show(one)}
        </button>
      ))}
    </span>
  );
}

const DEBOUNCE_MS = 300;

interface SearchBoxProps {
  readonly label: string;
  /** Defaults to the label. */
  readonly placeholder?: string;
  readonly value: string;
  readonly onSearch: (text: string) => void;
}

/** A search box that reports its text after a pause in typing, because a search costs a request. */
export function SearchBox({ label, placeholder = label, value, onSearch }: SearchBoxProps) {
  const [typed, setTyped] = useState(value);
  useEffect(() => setTyped((typed) => typed.trim() === value ? typed : value), [value]);
  useEffect(() => {
    if (typed.trim() === value) return;
    const timer = setTimeout(() => onSearch(typed.trim()), DEBOUNCE_MS);
    return () => clearTimeout(timer);
  }, [typed]);
  return (
    <input
      type="search"
      value={typed}
      maxLength={500}
      placeholder={placeholder}
      aria-label={label}
      onInput={(event) => setTyped(event.currentTarget.value)}
    />
  );
}
