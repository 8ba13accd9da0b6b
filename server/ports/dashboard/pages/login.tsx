/**
 * The login form, shown if the cluster has users.
 *
 * @module
 */

import { useState } from "preact/hooks";
import { hasToken, loginReason } from "../api/request.ts";
import { Field } from "../components/inputs.tsx";
import { Logo } from "../components/layout.tsx";
import { logIn } from "../state/session.ts";

export function Login() {
  const [reason, setReason] = useState(hasToken() ? loginReason.value : undefined);
  const submit = async (event: SubmitEvent) => {
    event.preventDefault();
    const { token } = event.currentTarget as HTMLFormElement & { token: HTMLInputElement };
    try {
      await logIn(token.value.trim());
    } catch (error) {
      setReason((error as Error).message);
    }
  };
  return (
    <main class="login">
      <form class="card" onSubmit={submit}>
        <h1>
          <Logo />FlowMQ
        </h1>
        <p>This cluster requires authentication. Enter your token.</p>
        <Field label="Token" name="token" type="password" required autofocus />
        {reason !== undefined && <p class="error-text" role="alert">{reason}</p>}
        <button type="submit" class="main">Log in</button>
        <p class="hint">
          The token is stored only in this tab, until you close it. An admin can create one with
          {" "}
          <code>flowmq token add NAME</code>.
        </p>
      </form>
    </main>
  );
}
