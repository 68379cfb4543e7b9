// A button that saves a response as a file. A link could not send the token.

import { request } from "../lib/api.js";
import { html } from "../vendor/preact.js";
import { useSending } from "./action.js";
import { Failure } from "./basics.js";

export function Download({ parts, query, file, name }) {
  const { onSubmit, error, isBusy } = useSending(async () => {
    // With this type, nothing takes it for a page.
    const blob = await (await request(parts, query)).blob();
    const href = URL.createObjectURL(blob.slice(0, blob.size, "application/octet-stream"));
    Object.assign(document.createElement("a"), { href, download: file }).click();
    setTimeout(() => URL.revokeObjectURL(href), 60_000);
  });
  return html`<form onSubmit=${onSubmit}>
    <button class="small" aria-label=${name} aria-disabled=${isBusy}>Download</button><${Failure} error=${error} />
  </form>`;
}
