// The job of a run, and how it differs from that of the run before it.

import { diff, yaml } from "../../lib/diff.js";
import { useLive } from "../../lib/live.js";
import { Code, Loaded, RunLink } from "../../parts/basics.js";
import { ChangedFiles, changedUploads } from "../../parts/changed-files.js";
import { html } from "../../vendor/preact.js";
import { loadEarlier } from "./earlier.js";

export default function Specification({ detail }) {
  return html`<${Loaded} live=${useLive(() => loadEarlier(detail), [detail.run.run], { isFinal: () => true })}>
    ${(earlier) => {
      const own = yaml(detail.job);
      if (!earlier) return html`<${Code} lines=${own} label="Specification" />`;
      const [lines, uploads] = [diff(yaml(earlier.job), own), changedUploads(earlier.job, detail.job)];
      const isSame = !uploads.length && lines.every((line) => line[0] === " ");
      return html`<p>${isSame ? "The same as" : "With the changes since"} run <${RunLink} run=${earlier.run.run} />.</p>
        <${ChangedFiles} uploads=${uploads} />
        <${Code} lines=${lines} isDiff label="Specification" />`;
    }}
  <//>`;
}
