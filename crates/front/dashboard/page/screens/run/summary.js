// What a run is and where it stands. What needs a person comes first.

import { get } from "../../lib/api.js";
import { cause, duration, jobId, printable, shellLine, timeIn, UNSUCCESSFUL } from "../../lib/format.js";
import { useLive } from "../../lib/live.js";
import { hasRole, isOnlyForJobs, login } from "../../lib/login.js";
import { link, linkWith } from "../../lib/route.js";
import { allTasks, hasIndices, imageOf, namedNodes, parameters } from "../../lib/tasks.js";
import { Decision } from "../../parts/approval.js";
import { Counts, Facts, Loaded, RunLink, Section, State, Table, Time, Took } from "../../parts/basics.js";
import { Graph } from "../../parts/graph.js";
import { Why } from "../../parts/why.js";
import { html } from "../../vendor/preact.js";
import { Elements, useRunLive } from "./elements.js";
import { causesOf, Failures } from "./failure.js";
import { HeatMap } from "./heat-map.js";
import { Panel } from "./panel.js";

const CHILDREN = [
  ["Run", (child) => html`<a href=${link(["runs", child.run])}><b>${child.run}</b> ${child.name}</a>`, "grow"],
  ["Task", (child) => child.task],
  ["State", (child) => html`<${State} state=${child.state} />`, "tight"],
];

/** The zone of a schedule, or that of the browser if the schedule is gone. */
const zoneOf = (schedule) =>
  get(["preview"], { schedule, limit: 1 }).then(
    ({ zone }) => zone,
    () => Intl.DateTimeFormat().resolvedOptions().timeZone,
  );

function RunFacts({ detail: { run, job, images, source, parent, rerun_of, canceled, kept } }) {
  const name = jobId(job);
  const reruns = useLive(
    async () => (run.ended_at ? (await get(["runs", run.run, "reruns"])).runs : []),
    [run.run, run.ended_at],
  ).data;
  const schedule = source?.tick && `${name}:${source.schedule}`;
  const zone = useLive(async () => schedule && zoneOf(schedule), [schedule], { isFinal: () => true }).data;
  const labels = Object.entries(run.labels).filter(([key]) => key !== "title");
  const [first, second] = allTasks(job);
  const facts = {
    Owner: run.owner,
    "Runs as": job.run_as,
    Image: !second && first.container?.image && html`<code>${printable(imageOf(first, images))}</code>`,
    "Only on": namedNodes(allTasks(job).filter(({ approval }) => !approval)),
    Submitted: html`<${Time} at=${run.submitted_at} />`,
    "Not before": job.not_before && html`<${Time} at=${job.not_before} />`,
    "Start delay": job.start_delay_ms && duration(job.start_delay_ms),
    Took: run.started_at && html`<${Took} from=${run.started_at} to=${run.ended_at} />`,
    "Exit code": run.exit_code,
    Elements: run.elements > 1 && html`<${Counts} counts=${run.counts} />`,
    Job: name && html`<a href=${link(["jobs", name])}>${name}${source && `@${source.version}`}</a>`,
    Tick: zone && html`<a href=${link(["schedules", schedule])}>${timeIn(zone, source.tick)}</a> in ${zone}`,
    Period: zone && source.period_start && `${timeIn(zone, source.period_start)} to ${timeIn(zone, source.period_end)}`,
    "Child of": parent && html`<${RunLink} run=${parent.run} />`,
    "Repaired by": run.repaired_by && html`<${RunLink} run=${run.repaired_by} />`,
    "Rerun of": rerun_of && html`<${RunLink} run=${rerun_of} />`,
    Reruns:
      reruns?.length > 0 &&
      reruns.map((one) => html`<div><${RunLink} run=${one.run} /> <${State} state=${one.state} /></div>`),
    Labels: printable(labels.map((label) => label.join("=")).join(", ")),
    "Held by": run.held && printable(cause(run.held)),
    "Kept for good by": kept && printable(cause(kept)),
    "Canceled by": canceled && printable(cause(canceled)),
  };
  return html`<${Facts} facts=${facts} />`;
}

function Approval({ run, task }) {
  const { by = [], exclude_owner, question = typeof task.approval === "string" && task.approval } = task.approval ?? {};
  const who = by.length > 0 || exclude_owner ? ` by ${by.join(" or ") || "an operator"}` : "";
  // Only the node knows whether the groups fit.
  const mayTry = hasRole("submitter") && !isOnlyForJobs() && !(exclude_owner && run.owner === login.value.owner);
  return html`<section class="card asking">
    <div><h2>${task.name} needs approval${printable(who)}</h2>${question && html`<p>${printable(question)}</p>`}</div>
    <${Decision} run=${run.run} owner=${run.owner} task=${task.name} question=${question} may_approve=${who ? mayTry : undefined} />
  </section>`;
}

function FailureSite({ site }) {
  return html`<p class="notice">
    <b>One ${site.gpu === null ? "node" : "GPU"} may be at fault:</b> ${printable(site.text)}.${" "}
    ${!isOnlyForJobs() && html`<a href=${link(["nodes", site.node])}>Show the node</a>`}
  </p>`;
}

/** `tasks` have the states, and `specs` what the job says. */
function Body({ detail, tasks, specs, query }) {
  const { run, job, children, failure_site } = detail;
  const [[first], isGraph] = [specs, specs.length > 1];
  const causes = causesOf(run, tasks);
  const asking = isGraph
    ? tasks.filter((task) => task.awaits_approval).map(({ name }) => name)
    : (run.awaiting_approval ?? []);
  const params = Object.entries(parameters(job)).map(([name, value]) => [name, html`<code>${printable(value)}</code>`]);
  const chosen = specs.find(({ name }) => name === query.task);
  const panel =
    chosen &&
    html`<${Panel} key=${chosen.name} run=${run} task=${chosen} state=${tasks.find(({ name }) => name === chosen.name)?.state} />`;
  const isExplained = run.state === "succeeded" || (run.ended_at && causes.length && !run.counts.canceled);
  const said = causes.length ? [...UNSUCCESSFUL, "upstream_failed"] : [];
  return html`${failure_site && html`<${FailureSite} site=${failure_site} />`}
    ${causes.length > 0 && html`<${Failures} run=${run} tasks=${tasks} causes=${causes} />`}
    ${specs
      .filter(({ name }) => asking.includes(name))
      .slice(0, 20)
      .map((task) => html`<${Approval} key=${task.name} run=${run} task=${task} />`)}
    ${job.description && html`<p>${printable(job.description)}</p>`}
    ${!isGraph && first.command.length > 0 && html`<pre class="code"><span>${printable(shellLine(first.command))}</span></pre>`}
    <${RunFacts} detail=${detail} />
    ${
      isGraph &&
      html`<${Section} title="Graph"><div class=${chosen ? "beside" : ""}>
        <div><${Graph} id=${run.run} tasks=${tasks} chosen=${chosen?.name} hrefOf=${(task) => linkWith({ task })} /></div>${panel}
      </div><//>`
    }
    ${!isGraph && hasIndices(first) && html`<${HeatMap} run=${run} task=${first.name} query=${query} />`}
    ${!isExplained && html`<${Section} title="Why"><${Why} run=${run.run} without=${said} isFinal=${run.ended_at} /><//>`}
    ${params.length > 0 && html`<${Section} title="Parameters"><${Facts} facts=${Object.fromEntries(params)} /><//>`}
    ${children && html`<${Section} title="Children"><${Table} columns=${CHILDREN} rows=${children.slice(0, 500)} /><//>`}
    <${Elements} run=${run} query=${query} />`;
}

function OfGraph(props) {
  const { run } = props.detail;
  return html`<${Loaded} live=${useRunLive(run, () => get(["runs", run.run, "graph"]))}>
    ${({ runs }) => html`<${Body} tasks=${runs[0].tasks} ...${props} />`}
  <//>`;
}

export function Summary({ detail, query }) {
  const specs = allTasks(detail.job);
  const tasks = [{ name: specs[0].name, counts: detail.run.counts }];
  return html`<${specs.length > 1 ? OfGraph : Body} ...${{ detail, specs, query, ...(specs.length === 1 && { tasks }) }} />`;
}
