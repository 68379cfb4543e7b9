// One run: what can be done with it, and its tabs.

import { get, post } from "../lib/api.js";
import { UNSUCCESSFUL } from "../lib/format.js";
import { useLive } from "../lib/live.js";
import { mayChange } from "../lib/login.js";
import { go, link } from "../lib/route.js";
import { Action } from "../parts/action.js";
import { Heading, Loaded, Tabs } from "../parts/basics.js";
import { RunState } from "../parts/run-table.js";
import { html } from "../vendor/preact.js";
import { Log } from "./run/log.js";
import { Specification } from "./run/specification.js";
import { Summary } from "./run/summary.js";
import { Task } from "./run/task.js";
import { Timeline } from "./run/timeline.js";

const TABS = { summary: Summary, timeline: Timeline, log: Log, specification: Specification, tasks: Task };

function Actions({ run, task }) {
  const id = run.run;
  const change = (verb, body) => (values) => post(["runs", id, verb], { ...values, ...body });
  const rerun = (label, text, body) => {
    const send = async (_, key) => go(["runs", (await post(["runs", id, "rerun"], body, { key })).run]);
    return html`<${Action} label=${label} title=${`${label}?`} send=${send} hasReason=${false}><p>${text}</p><//>`;
  };
  if (run.ended_at) {
    const hasFailed = run.elements > 1 && [...UNSUCCESSFUL, "canceled"].some((state) => run.counts[state]);
    return html`
      ${task && rerun("Rerun from here", `A new run repeats ${task} and all that depends on it.`, { select: task })}
      ${hasFailed && rerun("Rerun failed", "A new run repeats what has not succeeded.", { failed: true })}
      ${rerun("Rerun all", `A new run repeats all of run ${id}.`, {})}`;
  }
  return html`
    ${run.awaiting_approval?.map(
      (name) => html`<${Action} key=${name} label=${`Approve ${name}`} title=${`Let ${name} start?`}
        send=${change("approve", { task: name })} />`,
    )}
    ${run.held && html`<${Action} label="Release" title=${`Release run ${id}?`} send=${change("release")} />`}
    ${
      !run.held &&
      run.counts.queued &&
      html`<${Action} label="Hold" title=${`Hold run ${id}?`} send=${change("hold")}>
      <p>What has started goes on, and nothing else starts.</p><//>`
    }
    ${task && html`<${Action} label="Cancel task" title=${`Cancel ${task}?`} isHarmful send=${change("cancel", { select: task })} />`}
    <${Action} label="Cancel run" title=${`Cancel run ${id}?`} isHarmful send=${change("cancel")} />`;
}

export default function Run({ id, rest: [tab = "summary", task], query }) {
  const live = useLive(() => get(["runs", id]), [id], { isFinal: ({ run }) => run.ended_at });
  const run = live.data?.run;
  const tabs = ["Summary", "Timeline", "Log", "Specification"].map((text) => {
    const name = text.toLowerCase();
    return [name, text, link(["runs", run?.run ?? id, name])];
  });
  if (task) tabs.push(["tasks", `Task ${task}`, link(["runs", id, "tasks", task])]);
  const Tab = Object.hasOwn(TABS, tab) ? TABS[tab] : Summary;
  return html`<${Heading} title=${`Run ${run?.run ?? id} ${run?.name ?? ""}`} beside=${run && html`<${RunState} run=${run} />`}>
      ${run && mayChange(run.owner) && html`<${Actions} run=${run} task=${task} />`}
    <//>
    <${Tabs} label="Views of the run" tabs=${tabs} current=${tab} />
    <${Loaded} live=${live}>${(detail) => html`<${Tab} key=${task} detail=${detail} task=${task} query=${query} />`}<//>`;
}
