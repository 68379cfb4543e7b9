// Loads the code of a screen when it is first shown.

import { isConnected } from "../lib/changes.js";
import { html, useLayoutEffect, useState } from "../vendor/preact.js";
import { Failure } from "./basics.js";

const screens = new Map();

/** It needs a new `key` for another `name`. */
export function Screen({ name, ...rest }) {
  const [outcome, setOutcome] = useState();
  useLayoutEffect(() => {
    import(`../screens/${name}.js`).then((module) => setOutcome(screens.set(name, module.default)), setOutcome);
    // A browser does not try a module again.
    return isConnected.watch((connected) => connected && !screens.has(name) && location.reload());
  }, []);
  if (screens.has(name)) return html`<${screens.get(name)} ...${rest} />`;
  return outcome ? html`<${Failure} error=${outcome} />` : html`<p class="loading" aria-busy="true">Loading…</p>`;
}
