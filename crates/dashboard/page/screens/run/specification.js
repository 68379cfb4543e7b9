// The job of a run, and how it differs from that of the run before it.

import { get } from "../../lib/api.js";
import { diff, yaml } from "../../lib/diff.js";
import { useLive } from "../../lib/live.js";
import { Code, Loaded, RunLink } from "../../parts/basics.js";
import { html } from "../../vendor/preact.js";

/** The run that this one repeats, or the previous one with its name. */
async function loadEarlier({ run, rerun_of }) {
  const until = new Date(Date.parse(run.submitted_at) + 1).toISOString();
  const named = run.name && !rerun_of ? (await get(["runs"], { all: true, name: run.name, until })).runs : [];
  const id = rerun_of ?? named.find((other) => other.run < run.run)?.run;
  return id ? get(["runs", id]).catch((error) => (error.status === 404 ? null : Promise.reject(error))) : null;
}

export function Specification({ detail }) {
  return html`<${Loaded} live=${useLive(() => loadEarlier(detail), [detail.run.run], { isFinal: () => true })}>
    ${(earlier) => {
      const own = yaml(detail.job);
      if (!earlier) return html`<${Code} lines=${own} label="Specification" />`;
      const lines = diff(yaml(earlier.job), own);
      const isSame = lines.every((line) => line[0] === " ");
      return html`<p>${isSame ? "The same as" : "With the changes since"} run <${RunLink} run=${earlier.run.run} />.</p>
        <${Code} lines=${lines} isDiff label="Specification" />`;
    }}
  <//>`;
}
