// What a tab without a login shows, at any address.

import { get, logInWithToken } from "../lib/api.js";
import { notice } from "../lib/login.js";
import { goToProvider } from "../lib/sign-on.js";
import { useValue } from "../lib/value.js";
import { useSending } from "../parts/action.js";
import { Failure, Field, Heading, Message } from "../parts/basics.js";
import { html, useLayoutEffect, useState } from "../vendor/preact.js";

function SignOn() {
  const [isEnabled, setEnabled] = useState(false);
  const { onSubmit, error } = useSending(goToProvider);
  useLayoutEffect(() => {
    get(["sign-on"]).then(
      ({ enabled }) => setEnabled(enabled),
      () => {},
    );
  }, []);
  if (!isEnabled) return null;
  return html`<form onSubmit=${onSubmit}>
    <${Failure} error=${error} />
    <p><button class="primary">Use single sign-on</button></p>
  </form>`;
}

export default function LogIn() {
  const { onSubmit, error } = useSending(({ token }) => logInWithToken(token.trim()));
  const why = useValue(notice);
  const shown = error?.status === 401 ? new Error("This token is unknown, expired or revoked.") : error;
  return html`<${Heading} title="Log in to Windlass" />
    ${why && html`<p class="notice" role="status"><${Message} text=${why} /></p>`}
    <${SignOn} />
    <p>Run <code>windlass ui</code> and open the link that it prints, or enter a token.</p>
    <form onSubmit=${onSubmit}>
      <${Field} label="Token" name="token" type="password" required wide />
      <${Failure} error=${shown} />
      <div class="actions"><button class="primary">Log in</button></div>
    </form>`;
}
