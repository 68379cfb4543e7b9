// The files in which the uploads of two jobs differ.

import { get } from "../lib/api.js";
import { count, printable } from "../lib/format.js";
import { useLive } from "../lib/live.js";
import { html } from "../vendor/preact.js";
import { Loaded } from "./basics.js";

const UPLOADS_MAX = 20;

/** The hash of each upload in a job or a definition, by its path. */
function uploadsOf(value, found = new Map()) {
  if (value?.tree && value.path) found.set(value.path, value.tree);
  else if (value && typeof value === "object") for (const part of Object.values(value)) uploadsOf(part, found);
  return found;
}

export function changedUploads(earlier, later) {
  const [before, after] = [uploadsOf(earlier), uploadsOf(later)];
  const paths = [...new Set([...before.keys(), ...after.keys()])];
  return paths
    .map((path) => ({ path, from: before.get(path), to: after.get(path) }))
    .filter(({ from, to }) => from !== to);
}

function Upload({ path, from, to }) {
  const load = () =>
    get(["changed-files"], { from, to }).catch((error) => (error.status === 404 ? null : Promise.reject(error)));
  const file = ([name, how]) => html`<li class=${how}><small>${how}</small> <code>${printable(name)}</code></li>`;
  return html`<${Loaded} live=${useLive(load, [from, to], { isFinal: () => true })}>
    ${(changed) => {
      const files = Object.entries(changed?.files ?? {});
      const more = changed?.count - files.length;
      return html`<p>The upload <code>${printable(path)}</code> ${changed ? `differs in ${count(changed.count, "file")}` : "differs, but is no longer kept"}.</p>
        <ul class="files">${files.map(file)}${more > 0 && html`<li class="muted">and ${count(more, "other")}</li>`}</ul>`;
    }}
  <//>`;
}

export const ChangedFiles = ({ uploads }) =>
  html`${uploads.slice(0, UPLOADS_MAX).map((upload) => html`<${Upload} key=${upload.path} ...${upload} />`)}
    ${uploads.length > UPLOADS_MAX && html`<p class="muted">So do ${count(uploads.length - UPLOADS_MAX, "other upload")}.</p>`}`;
