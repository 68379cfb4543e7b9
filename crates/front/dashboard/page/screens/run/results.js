// The items and results of an array, as a table and as a plot. The node makes the columns and sorts the rows.

import { get } from "../../lib/api.js";
import { count, duration, number, printable } from "../../lib/format.js";
import { go, link, linkWith } from "../../lib/route.js";
import { columnsOf, rounded } from "../../lib/sheet.js";
import { allTasks, hasIndices, hasItems } from "../../lib/tasks.js";
import { Filter, Loaded, State, Table } from "../../parts/basics.js";
import { html, useMemo, useRef } from "../../vendor/preact.js";
import { useRunLive } from "./elements.js";
import { Plot } from "./plot.js";

const [ROWS, CELL_MAX] = [200, 120];

const cell = (text = "") => printable(text.length > CELL_MAX ? `${text.slice(0, CELL_MAX)}…` : text);

function Sheet({ run, task, table, tasks, query }) {
  const { rows, complete, more_fields, sort, reverse } = table;
  const columns = useMemo(() => columnsOf(table), [table]);
  const [indices, ...fields] = columns;
  const named = (name) => columns.find((column) => column.name === name);
  const x = named(query.x) ?? fields.find(({ of_result }) => !of_result) ?? indices;
  const y = named(query.y) ?? fields.find(({ of_result, numeric }) => of_result && numeric);

  const element = (at) => [["runs", run, "tasks", task], { index: rows[at].index }];
  const heading = (name, text = name) => {
    const href = linkWith({ sort: name, reverse: name === sort && !reverse });
    return html`<a href=${href}>${printable(text)}${name === sort && (reverse ? " ↓" : " ↑")}</a>`;
  };
  const value = (column) => (at) =>
    column.of_result && column.numeric
      ? html`<span title=${column.values[at]}>${cell(rounded(column.values[at]))}</span>`
      : cell(column.values[at]);
  const shown = [
    [heading(indices.name), (at) => html`<a href=${link(...element(at))}>${rows[at].index}</a>`, "number"],
    ...fields.map((column) => [heading(column.name), value(column), column.numeric ? "number" : ""]),
    [heading("state", "State"), (at) => html`<${State} state=${rows[at].state} />`, "tight"],
    [
      heading("took_ms", "Took"),
      (at) => (rows[at].took_ms === null ? "–" : duration(rows[at].took_ms)),
      "tight number",
    ],
  ];
  const positions = [...rows.keys()].slice(0, query.all ? undefined : ROWS);
  const choices = (some) => some.map(({ name }) => [name, name]);
  return html`<div class="filters">
      ${tasks.length > 1 && html`<${Filter} label="Task" name="task" usual=${task} choices=${choices(tasks)} />`}
      ${y && html`<${Filter} label="Plot" name="y" usual=${y.name} choices=${choices(columns.filter(({ numeric }) => numeric))} />`}
      ${y && html`<${Filter} label="Against" name="x" usual=${x.name} choices=${choices(columns)} />`}
    </div>
    ${y && html`<${Plot} x=${x} y=${y} states=${rows.map(({ state }) => state)} open=${(at) => go(...element(at))} />`}
    ${!complete && html`<p class="notice">These are the first ${number(rows.length)} elements. <code>windlass results ${run}</code> sorts all.</p>`}
    ${more_fields && html`<p class="notice">Some fields have no column here. <code>windlass results ${run}</code> has more.</p>`}
    <div class="sheet" tabindex="0" role="group" aria-label="Results">
      <${Table} columns=${shown} rows=${positions} id=${(at) => rows[at].index} empty="It has no elements yet." />
    </div>
    ${positions.length < rows.length && html`<p class="pages"><a href=${linkWith({ all: true })}>Show all ${count(rows.length, "element")}</a></p>`}`;
}

async function load(run, select, { sort = "element", reverse }) {
  try {
    return {
      ...(await get(["runs", run, "results"], { select, sort, reverse: Boolean(reverse) })),
      select,
      sort,
      reverse,
    };
  } catch (error) {
    // The column may be one of another task, or of results that are still to come.
    if (error.status === 422 && sort !== "element") return load(run, select, {});
    throw error;
  }
}

export default function Results({ detail: { run, job }, query }) {
  const tasks = allTasks(job).filter(hasIndices);
  const { name } = tasks.find((one) => one.name === query.task) ?? tasks.find(hasItems) ?? tasks[0];
  const { data, error } = useRunLive(run, () => load(run.run, name, query), [name, query.sort, query.reverse]);
  // The table stays, with the focus in it, until it has arrived in another order.
  const latest = useRef();
  latest.current = data ?? latest.current;
  return html`<${Loaded} live=${{ data: latest.current, error }}>
    ${(table) => html`<${Sheet} run=${run.run} task=${table.select} ...${{ table, tasks, query }} />`}
  <//>`;
}
