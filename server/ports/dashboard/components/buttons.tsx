/**
 * Action buttons. They report the outcome, and ask for confirmation before destructive actions.
 *
 * @module
 */

import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { useRequest } from "../state/use_request.ts";
import { Dialog } from "./dialog.tsx";

interface ActionProps {
  /** Returns the success message. */
  readonly run: () => Promise<string | void>;
  readonly kind?: "main" | "risky" | "danger" | "small";
  readonly title?: string;
  readonly children: ComponentChildren;
}

/** Runs an action without confirmation. */
export function ActionButton({ run, kind, title, children }: ActionProps) {
  const [start, isBusy] = useRequest(() => run());
  return (
    <button type="button" class={kind} title={title} disabled={isBusy} onClick={start}>
      {children}
    </button>
  );
}

interface ConfirmButtonProps extends ActionProps {
  /** The confirmation question. */
  readonly question: string;
  /** What the action deletes and what it keeps. */
  readonly consequences: ComponentChildren;
  /** The label of the confirm button: the verb of the question. */
  readonly confirmLabel: string;
  /** The label of the button that closes the dialog. @default {"Cancel"} */
  readonly no?: string;
  /** Closes the dialog at once, for an action whose progress the page shows. */
  readonly isLong?: boolean;
}

/** Asks for confirmation before an irreversible action. */
export function ConfirmButton(props: ConfirmButtonProps) {
  const { question, consequences, confirmLabel, no = "Cancel", isLong } = props;
  const { run, kind, title, children } = props;
  const [isConfirming, setConfirming] = useState(false);
  const runAndClose = async () => {
    if (isLong) setConfirming(false);
    const done = await run();
    setConfirming(false);
    return done;
  };
  return (
    <>
      <button type="button" class={kind} title={title} onClick={() => setConfirming(true)}>
        {children}
      </button>
      {isConfirming && (
        <Dialog title={question} onClose={() => setConfirming(false)}>
          <div class="loses">{consequences}</div>
          <p class="choices">
            {/* Cancel comes first and gets the focus, so Enter is harmless. */}
            <button type="button" onClick={() => setConfirming(false)}>{no}</button>
            <ActionButton kind={kind === "main" ? kind : "risky"} run={runAndClose}>
              {confirmLabel}
            </ActionButton>
          </p>
        </Dialog>
      )}
    </>
  );
}

/** Asks for confirmation before `what`, such as `3 jobs`, is deleted. */
export function ConfirmDelete({ what, run, children }: ActionProps & { readonly what: string }) {
  return (
    <ConfirmButton
      kind="danger"
      question={`Delete ${what}?`}
      consequences={<p>Deleted messages cannot be retried or restored.</p>}
      confirmLabel={`Delete ${what}`}
      isLong
      run={run}
    >
      {children}
    </ConfirmButton>
  );
}

interface FormButtonProps {
  readonly label: string;
  readonly kind?: string | undefined;
  /** The title of the dialog. Defaults to the label. */
  readonly title?: string;
  readonly submitLabel: string;
  /** Gets the value of each field by name, and returns the success message. */
  readonly run: (field: (name: string) => string) => Promise<string | void>;
  /** The fields. */
  readonly children: ComponentChildren;
}

/** Opens a form in a dialog, which stays open if the action fails. */
export function FormButton(
  { label, kind, title = label, submitLabel, run, children }: FormButtonProps,
) {
  const [isOpen, setOpen] = useState(false);
  const [submit, isBusy] = useRequest(async (event: SubmitEvent) => {
    const form = new FormData(event.currentTarget as HTMLFormElement);
    const done = await run((name) => String(form.get(name) ?? ""));
    setOpen(false);
    return done;
  });
  return (
    <>
      <button type="button" class={kind} onClick={() => setOpen(true)}>{label}</button>
      {isOpen && (
        <Dialog title={title} onClose={() => setOpen(false)}>
          <form onSubmit={submit}>
            {children}
            <p class="choices">
              <button type="button" onClick={() => setOpen(false)}>Cancel</button>
              <button type="submit" class="main" disabled={isBusy}>{submitLabel}</button>
            </p>
          </form>
        </Dialog>
      )}
    </>
  );
}
