// The elements of a run with their attempts and results.

import { get, list } from "../../lib/api.js";
import { bytes, cause, count, duration, printable, words } from "../../lib/format.js";
import { describe } from "../../lib/items.js";
import { useLive } from "../../lib/live.js";
import { link } from "../../lib/route.js";
import { hasIndices, hasItems } from "../../lib/tasks.js";
import { AttemptTook, Filter, Loaded, Name, NodeLink, Pages, Section, State, Table } from "../../parts/basics.js";
import { html, useRef } from "../../vendor/preact.js";

/** Loads a part of a run, for the last time when it has ended. */
export function useRunLive(run, load, keys = []) {
  let hadEnded = false;
  const latest = useRef(run);
  latest.current = run;
  const noting = () => {
    hadEnded = Boolean(latest.current.ended_at);
    return load();
  };
  return useLive(noting, [run.run, ...keys], { isFinal: () => hadEnded });
}

/** The run in which the first of these elements has its output: an earlier one, if a rerun has taken it over. */
export async function ranIn(run, select) {
  const because = (await get(["runs", run, "elements"], { select, limit: 1 })).elements[0]?.because;
  return because?.reason === "taken over from there" ? Number(because.actor.replace("run:", "")) : run;
}

export function TakenOver({ run, task, index }) {
  const select = index ? `${task}[${index}]` : task;
  const { data = run } = useLive(() => ranIn(run, select), [run, select], { isFinal: () => true });
  const href = link(["runs", data, "log"], { task, index });
  return (
    data !== run && html`<p class="notice">What this rerun has not repeated ran <a href=${href}>in run ${data}</a>.</p>`
  );
}

/** Elements whose items are read to name lines of output, for each of this many tasks. */
const [NAMED_MAX, NAMED_TASKS_MAX] = [1000, 5];

/** Returns a function that gives `[3 eu]` for output of the element with this index and item. */
export function useElementNames(run, tasks) {
  const names = tasks
    .filter(hasItems)
    .slice(0, NAMED_TASKS_MAX)
    .map(({ name }) => name);
  const loadOne = (select) => list(["runs", run.run, "elements"], "elements", { select, limit: NAMED_MAX });
  const load = async () => {
    const elements = (await Promise.all(names.map(loadOne))).flatMap(({ entries }) => entries);
    return new Map(elements.map(({ task, index, item }) => [`${task} ${index}`, item]));
  };
  const items = useRunLive(run, load, names).data;
  const indexed = new Set(tasks.filter(hasIndices).map(({ name }) => name));
  return ({ task, index }) => {
    const item = items?.get(`${task} ${index}`);
    return indexed.has(task) ? `[${index}${item ? ` ${describe(item, 32).replaceAll("\n", " ")}` : ""}]` : "";
  };
}

const OWN_STATES =
  "waiting,queued,scheduled,running,stopping,unknown,succeeded,failed,timed_out,canceled,lost,dead,skipped";

/** Lower peaks are not told apart. */
const PEAK_BYTES_MIN = 4 << 20;

function peak({ usage, memory_peak_bytes }) {
  const value = usage?.memory_peak_bytes || memory_peak_bytes;
  return value ? `${value === PEAK_BYTES_MIN ? "under " : ""}${bytes(value)}` : "";
}

function outcomeOf({ element, attempt }) {
  const because = attempt?.because ?? element.because;
  const { checkpoint: saved, output_dropped_bytes: dropped, output_truncated } = attempt?.outcome ?? {};
  const result = attempt === element.attempts.at(-1) && element.result;
  return html`${printable([attempt?.summary, because && cause(because)].filter(Boolean).join("; "))}
    ${saved && html`<div>checkpoint: ${bytes(saved.bytes)} in ${count(saved.files, "file")}</div>`}
    ${dropped > 0 && html`<div>output: ${bytes(dropped)} of it dropped</div>`}
    ${output_truncated && html`<div>output: perhaps incomplete</div>`}
    ${result && html`<div>result: <code>${printable(result)}</code></div>`}`;
}

function AttemptTable({ run, elements }) {
  const rows = elements.flatMap((element) =>
    element.attempts.length ? element.attempts.map((attempt) => ({ element, attempt })) : [{ element }],
  );
  const name = ({ element: { id, task, index, item }, attempt }) => {
    const query = { index: id.endsWith("]") && index };
    return html`<a href=${link(["runs", run, "tasks", task], query)}><${Name} name=${id.slice(id.indexOf("/") + 1)} /></a>
      ${attempt && html`<small> #${attempt.number} · <a href=${link(["runs", run, "log"], { task, ...query })}>log</a></small>`}
      ${item && html`<div><small>${describe(item)}</small></div>`}`;
  };
  const used = (show) => (row) => (row.attempt?.outcome ? show(row.attempt.outcome) : "");
  const columns = [
    ["Element", name, "name"],
    ["State", ({ element, attempt }) => html`<${State} state=${(attempt ?? element).state} />`],
    ["Outcome", outcomeOf, "grow"],
    ["Node", ({ attempt }) => attempt && html`<${NodeLink} name=${attempt.node} />`],
    ["Took", ({ attempt }) => attempt && html`<${AttemptTook} attempt=${attempt} />`, "number"],
    ["CPU", used(({ cpu_us }) => (cpu_us ? duration(cpu_us / 1000) : "")), "number"],
    ["Peak memory", used(peak), "number"],
  ];
  return html`<${Table} columns=${columns} rows=${rows} empty="No element matches." isStacked />`;
}

/** Without a `limit` it has pages. */
export function Attempts({ run, select, state, cursor, limit }) {
  const load = () => list(["runs", run.run, "elements"], "elements", { limit: limit ?? 25, select, state, cursor });
  return html`<${Loaded} live=${useRunLive(run, load, [select, state, cursor])}>
    ${(page) => html`<${AttemptTable} run=${run.run} elements=${page.entries} />${!limit && html`<${Pages} page=${page} />`}`}
  <//>`;
}

export function Elements({ run, select, isSingle = run.elements === 1, query: { state, cursor } }) {
  const names = new Set([...Object.keys(run.counts), ...(state ? [state] : [])]);
  // Those behind a failure would all say the same.
  const isNarrowed = !select && run.counts.upstream_failed < run.elements;
  const states = [["", isNarrowed ? "not upstream failed" : "any"], ...[...names].map((name) => [name, words(name)])];
  return html`<${Section} title="Attempts">
    ${!isSingle && html`<div class="filters"><${Filter} label="State" name="state" choices=${states} /></div>`}
    <${Attempts} ...${{ run, select, cursor }} state=${state || (isNarrowed && OWN_STATES)} />
  <//>`;
}
