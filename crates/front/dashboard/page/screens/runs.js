// The list of runs, with filters and folding.

import { get, list } from "../lib/api.js";
import { count, parseInstant, stateOfRun, UNSUCCESSFUL, words } from "../lib/format.js";
import { useLive } from "../lib/live.js";
import { hasRole, isOnlyForJobs, mayChange } from "../lib/login.js";
import { linkWith } from "../lib/route.js";
import { countsInWords, Filter, Heading, Loaded, Pages } from "../parts/basics.js";
import { RunTable } from "../parts/run-table.js";
import { html, useState } from "../vendor/preact.js";
import { Bulk } from "./runs/bulk.js";

const STATES = [
  ["", "any"],
  ["active", "not ended"],
  [UNSUCCESSFUL.join(), "unsuccessful"],
  ...["queued", "running", "succeeded", ...UNSUCCESSFUL, "canceled"].map((state) => [state, words(state)]),
];

/** What has started each run, which never changes. */
const origins = new Map();

/** A part of a name stands for the name, if only one has it. */
async function load(query) {
  const page = await loadPage(query);
  if (page.entries.length || !query.name) return page;
  const similar = isOnlyForJobs() ? [] : (await get(["search"], { text: query.name })).runs.map(({ name }) => name);
  const names = [...new Set(similar)].filter((name) => name?.toLowerCase().includes(query.name.toLowerCase()));
  if (names.includes(query.name)) return page;
  return { ...(names.length === 1 ? await loadPage({ ...query, name: names[0] }) : page), names };
}

async function loadPage({ state, label, since, until, ended_before, name, owner, exit_code, cursor }) {
  const page = await list(["runs"], "runs", {
    all: state !== "active",
    state: state !== "active" && state,
    label: label?.split(/[\s,]+/),
    since: parseInstant(since),
    until: parseInstant(until),
    ended_before: parseInstant(ended_before),
    ...{ name, owner, exit_code, cursor },
  });
  if (origins.size > 10_000) origins.clear();
  const unknown = page.entries.map(({ run }) => run).filter((run) => !origins.has(run));
  if (unknown.length) {
    for (const origin of (await get(["origins"], { run: unknown })).origins) origins.set(origin.run, origin);
  }
  return page;
}

/** Puts children below their parent, and the earlier runs of a schedule below its latest. */
function fold(runs) {
  const nodes = new Map(runs.map((run) => [run.run, { run, folded: [] }]));
  const [top, latest] = [[], new Map()];
  for (const node of nodes.values()) {
    const { parent, schedule } = origins.get(node.run.run) ?? {};
    const key = schedule && `${node.run.name}:${schedule}`;
    node.key = key && !latest.has(key) ? key : node.run.run;
    (nodes.get(parent)?.folded ?? latest.get(key)?.folded ?? top).push(node);
    if (node.key === key) latest.set(key, node);
  }
  return top;
}

function toggled(set, key) {
  const next = new Set(set);
  if (!next.delete(key)) next.add(key);
  return next;
}

function List({ page, chosen, setChosen, isFlat }) {
  const [open, setOpen] = useState(new Set());
  const rowsOf = ({ run, folded, key }, depth) => {
    const states = {};
    for (const state of folded.map(({ run }) => stateOfRun(run))) states[state] = (states[state] ?? 0) + 1;
    const below =
      folded.length > 0 &&
      html`<button type="button" class="fold" aria-expanded=${open.has(key)}
      onClick=${() => setOpen(toggled(open, key))}>
      ${count(folded.length, key === run.run ? "child run" : "earlier run")}: ${countsInWords(states)}
    </button>`;
    return [{ run, depth, below }, ...(open.has(key) ? folded.flatMap((node) => rowsOf(node, depth + 1)) : [])];
  };
  const rows = isFlat ? page.entries.map((run) => ({ run })) : fold(page.entries).flatMap((node) => rowsOf(node, 0));
  // Folded child runs follow their parent: its cancel ends them, and its rerun submits them again.
  const [listed, shown] = [new Set(page.entries.map(({ run }) => run)), new Set(rows.map(({ run }) => run.run))];
  const isFoldedChild = (run) => !shown.has(run) && listed.has(origins.get(run)?.parent);
  const own = page.entries.filter(({ run, owner }) => mayChange(owner) && !isFoldedChild(run)).map(({ run }) => run);
  const all = html`<label><span class="unseen">Select all</span><input type="checkbox"
    checked=${own.length > 0 && own.every((run) => chosen.has(run))}
    onChange=${({ target }) => setChosen(new Set(target.checked ? own : []))} /></label>`;
  const box = ({ run }) =>
    mayChange(run.owner) &&
    html`<input type="checkbox" aria-label=${`Select run ${run.run}`}
      checked=${chosen.has(run.run)} onChange=${() => setChosen(toggled(chosen, run.run))} />`;
  const named = (name, at) => html`${at > 0 && ", "}<a href=${linkWith({ name })}>${name}</a>`;
  return html`${page.names?.length > 0 && html`<p>Names with this in them: ${page.names.map(named)}</p>`}
    <${RunTable} rows=${rows} first=${hasRole("submitter") && [all, box, "tight"]}
      empty=${page.next ? "No run matches among the latest." : "No run matches."} />
    <${Pages} page=${page} />`;
}

export default function Runs({ query }) {
  const live = useLive(() => load(query), [query]);
  const [chosen, setChosen] = useState(new Set());
  const runs = live.data?.entries.filter(({ run }) => chosen.has(run)) ?? [];
  return html`<${Heading} title="Runs"><${Bulk} runs=${runs} onDone=${() => setChosen(new Set())} /><//>
    <search class="filters">
      <${Filter} label="State" name="state" choices=${STATES} />
      <${Filter} label="Name" name="name" />
      <${Filter} label="Owner" name="owner" />
      <${Filter} label="Labels" name="label" placeholder="team=data" />
      <${Filter} label="Since" name="since" placeholder="2h, or a date" />
      <${Filter} label="Until" name="until" placeholder="2h, or a date" />
      ${query.ended_before && html`<${Filter} label="Ended before" name="ended_before" />`}
      <${Filter} label="Exit code" name="exit_code" inputmode="numeric" />
      <${Filter} label="Do not fold" name="flat" type="checkbox" />
    </search>
    <${Loaded} live=${live}>
      ${(page) => html`<${List} page=${page} chosen=${chosen} setChosen=${setChosen} isFlat=${query.flat} />`}
    <//>`;
}
