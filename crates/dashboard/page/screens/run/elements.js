// The elements of a run with their attempts and results.

import { list } from "../../lib/api.js";
import { bytes, cause, duration, printable, words } from "../../lib/format.js";
import { useLive } from "../../lib/live.js";
import { link } from "../../lib/route.js";
import { Filter, Loaded, NodeLink, Pages, Section, State, Table, Took } from "../../parts/basics.js";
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

/** Lower peaks are not told apart. */
const PEAK_BYTES_MIN = 4 << 20;

function peak({ usage, memory_peak_bytes }) {
  const value = usage?.memory_peak_bytes || memory_peak_bytes;
  return value ? `${value === PEAK_BYTES_MIN ? "under " : ""}${bytes(value)}` : "";
}

function outcomeOf({ element, attempt }) {
  const because = attempt?.because ?? element.because;
  const result = attempt === element.attempts.at(-1) && element.result;
  return html`${printable([attempt?.summary, because && cause(because)].filter(Boolean).join("; "))}
    ${result && html`<div>result: <code>${printable(result)}</code></div>`}`;
}

/** Longer items are cut off. */
const ITEM_CHARS_MAX = 200;

/** `lr=0.1 seed=3` for an item with fields, and any other as it is. */
function describe(item) {
  const field = ([name, value]) => `${name}=${typeof value === "string" ? value : JSON.stringify(value)}`;
  let text = item;
  try {
    if (item.startsWith("{")) text = Object.entries(JSON.parse(item)).map(field).join(" ");
  } catch {
    // It only begins like JSON.
  }
  return text.length > ITEM_CHARS_MAX ? `${text.slice(0, ITEM_CHARS_MAX)}…` : text;
}

function Attempts({ run, elements }) {
  const rows = elements.flatMap((element) =>
    element.attempts.length ? element.attempts.map((attempt) => ({ element, attempt })) : [{ element }],
  );
  const name = ({ element: { id, task, index, item }, attempt }) => {
    const query = { index: id.endsWith("]") && index };
    return html`<a href=${link(["runs", run, "tasks", task], query)}>${id.slice(id.indexOf("/") + 1)}</a>
      ${attempt && html`<small> #${attempt.number} · <a href=${link(["runs", run, "log"], { task, ...query })}>log</a></small>`}
      ${item && html`<div><small>${printable(describe(item))}</small></div>`}`;
  };
  const used = (show) => (row) => (row.attempt?.outcome ? show(row.attempt.outcome) : "");
  const columns = [
    ["Element", name],
    ["State", ({ element, attempt }) => html`<${State} state=${(attempt ?? element).state} />`],
    ["Outcome", outcomeOf, "grow"],
    ["Node", ({ attempt }) => attempt && html`<${NodeLink} name=${attempt.node} />`],
    ["Took", ({ attempt }) => attempt && html`<${Took} from=${attempt.started_at} to=${attempt.ended_at} />`, "number"],
    ["CPU", used(({ cpu_us }) => duration(cpu_us / 1000)), "number"],
    ["Peak memory", used(peak), "number"],
  ];
  return html`<${Table} columns=${columns} rows=${rows} empty="No element matches." isStacked />`;
}

export function Elements({ run, select, isSingle = run.elements === 1, query: { state, cursor } }) {
  const load = () => list(["runs", run.run, "elements"], "elements", { limit: 25, select, state, cursor });
  const names = new Set([...Object.keys(run.counts), ...(state ? [state] : [])]);
  const states = [["", "any"], ...[...names].map((name) => [name, words(name)])];
  return html`<${Section} title="Attempts">
    ${!isSingle && html`<div class="filters"><${Filter} label="State" name="state" choices=${states} /></div>`}
    <${Loaded} live=${useRunLive(run, load, [select, state, cursor])}>
      ${(page) => html`<${Attempts} run=${run.run} elements=${page.entries} /><${Pages} page=${page} />`}
    <//>
  <//>`;
}
