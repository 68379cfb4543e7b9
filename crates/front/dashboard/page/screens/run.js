// One run: its heading and its tabs.

import { get } from "../lib/api.js";
import { jobId } from "../lib/format.js";
import { useLive } from "../lib/live.js";
import { hasJob, login, mayChange } from "../lib/login.js";
import { link } from "../lib/route.js";
import { allTasks, hasIndices } from "../lib/tasks.js";
import { Heading, Loaded, Tabs } from "../parts/basics.js";
import { RunState, titleOf } from "../parts/run-table.js";
import { Screen } from "../parts/screen.js";
import { html, useState } from "../vendor/preact.js";
import { Actions } from "./run/actions.js";
import { Summary } from "./run/summary.js";

/** Each tab but the first is a file in `run`. Some are only for runs with a task that passes a test. */
const TABS = [
  ["Summary"],
  ["Timeline"],
  ["Log"],
  ["Results", hasIndices],
  ["Artifacts", (task) => task.artifacts?.length || task.optional_artifacts?.length],
  ["Specification"],
  ["Compare"],
];

const OF_OUTLINE = ["Summary", "Timeline"];

export default function Run({ id, rest: [tab = "summary", task], query }) {
  // Keeping changes a run that has ended.
  const [keeps, setKeeps] = useState(0);
  const live = useLive(() => get(["runs", id]), [id, keeps], { isFinal: ({ run }) => run.ended_at });
  const { run, job } = live.data ?? {};
  const isAsItIs = run && run.owner === login.value.owner && hasJob(jobId(job));
  const offered = TABS.filter(([name]) =>
    run?.details_hidden ? OF_OUTLINE.includes(name) : !(isAsItIs && name === "Specification"),
  );
  const tabs = offered
    .filter(([, test]) => !test || (job && allTasks(job).some(test)))
    .map(([text]) => {
      const name = text.toLowerCase();
      return [name, text, link(["runs", run?.run ?? id, name])];
    });
  if (task) tabs.push(["tasks", "Task", link(["runs", id, "tasks", task])]);
  const isOther = tab !== "summary" && tabs.some(([name]) => name === tab);
  const show = (detail) =>
    isOther
      ? html`<${Screen} key=${`${tab} ${task}`} name=${`run/${task ? "task" : tab}`} ...${{ detail, task, query }} />`
      : html`<${Summary} detail=${detail} query=${query} />`;
  return html`<${Heading} title=${`Run ${run?.run ?? id} ${run ? titleOf(run) : ""}`} beside=${run && html`<${RunState} run=${run} />`}>
      ${run && (isAsItIs || mayChange(run.owner)) && html`<${Actions} detail=${live.data} task=${task} index=${query.index} isAsItIs=${isAsItIs} onKeep=${() => setKeeps(keeps + 1)} />`}
    <//>
    ${run?.details_hidden && html`<p class="notice">Only ${run.owner} sees the commands, variables, output and results of this run.</p>`}
    <${Tabs} label="Views of the run" tabs=${tabs} current=${tab} />
    <${Loaded} live=${live}>${show}<//>`;
}
