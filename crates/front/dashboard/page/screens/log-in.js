// What a tab without a login shows, at any address.

import { logInWithToken } from "../lib/api.js";
import { notice } from "../lib/login.js";
import { useValue } from "../lib/value.js";
import { useSending } from "../parts/action.js";
import { Failure, Field, Heading } from "../parts/basics.js";
import { html } from "../vendor/preact.js";

export default function LogIn() {
  const { onSubmit, error } = useSending(({ token }) => logInWithToken(token.trim()));
  const why = useValue(notice);
  const shown = error?.status === 401 ? new Error("This token is unknown, expired or revoked.") : error;
  return html`<${Heading} title="Log in to Windlass" />
    ${why && html`<p class="notice" role="status">${why}</p>`}
    <p>Run <code>windlass ui</code> and open the link that it prints, or enter a token.</p>
    <form onSubmit=${onSubmit}>
      <${Field} label="Token" name="token" type="password" required wide />
      <${Failure} error=${shown} />
      <div class="actions"><button class="primary">Log in</button></div>
    </form>`;
}
