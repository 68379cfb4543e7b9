// The items and results of an array, as a table and as a plot.

import { list } from "../../lib/api.js";
import { count, number, printable } from "../../lib/format.js";
import { go, link, linkWith } from "../../lib/route.js";
import { columnsOf, rounded, sorted } from "../../lib/sheet.js";
import { allTasks, hasIndices, hasItems } from "../../lib/tasks.js";
import { AttemptTook, Filter, Loaded, State, Table } from "../../parts/basics.js";
import { html, useMemo } from "../../vendor/preact.js";
import { useRunLive } from "./elements.js";
import { Plot } from "./plot.js";

const [ELEMENTS_MAX, ROWS, CELL_MAX] = [10_000, 200, 120];

const cell = (text = "") => printable(text.length > CELL_MAX ? `${text.slice(0, CELL_MAX)}…` : text);

function Sheet({ run, task, page: { entries, next }, tasks, query }) {
  const columns = useMemo(() => columnsOf(entries), [entries]);
  const named = (name) => columns.find((column) => column.name === name);
  const numbers = columns.filter(({ isNumeric, kind }) => isNumeric && kind === "result");
  const [x, y] = [
    named(query.x) ?? columns.find(({ kind }) => kind === "item") ?? columns[0],
    named(query.y) ?? numbers[0],
  ];
  const by = named(query.sort) ?? columns[0];
  const order = useMemo(() => sorted(by, query.reverse), [by, query.reverse]);
  const element = (at) => [["runs", run, "tasks", task], { index: entries[at].index }];
  const heading = (column) => {
    const href = linkWith({ sort: column.name, reverse: column === by && !query.reverse });
    return html`<a href=${href}>${printable(column.name)}${column === by && (query.reverse ? " ↓" : " ↑")}</a>`;
  };
  const value = (column) => (at) =>
    column.kind === "index"
      ? html`<a href=${link(...element(at))}>${column.values[at]}</a>`
      : column.kind === "result" && column.isNumeric
        ? html`<span title=${column.values[at]}>${cell(rounded(column.values[at]))}</span>`
        : cell(column.values[at]);
  const took = (at) => html`<${AttemptTook} attempt=${entries[at].attempts.at(-1)} />`;
  const shown = [
    ...columns.map((column) => [heading(column), value(column), column.isNumeric ? "number" : ""]),
    ["State", (at) => html`<${State} state=${entries[at].state} />`, "tight"],
    ["Took", took, "tight number"],
  ];
  const choices = (some) => some.map(({ name }) => [name, name]);
  return html`<div class="filters">
      ${tasks.length > 1 && html`<${Filter} label="Task" name="task" usual=${task} choices=${choices(tasks)} />`}
      ${y && html`<${Filter} label="Plot" name="y" usual=${y.name} choices=${choices(columns.filter(({ isNumeric }) => isNumeric))} />`}
      ${y && html`<${Filter} label="Against" name="x" usual=${x.name} choices=${choices(columns)} />`}
    </div>
    ${y && html`<${Plot} x=${x} y=${y} states=${entries.map(({ state }) => state)} open=${(at) => go(...element(at))} />`}
    ${next && html`<p class="notice">These are the first ${number(entries.length)} elements. <code>windlass results ${run}</code> sorts all.</p>`}
    <div class="sheet" tabindex="0" role="group" aria-label="Results">
      <${Table} columns=${shown} rows=${query.all ? order : order.slice(0, ROWS)} id=${(at) => at} empty="It has no elements yet." />
    </div>
    ${!query.all && order.length > ROWS && html`<p class="pages"><a href=${linkWith({ all: true })}>Show all ${count(order.length, "element")}</a></p>`}`;
}

export default function Results({ detail: { run, job }, query }) {
  const tasks = allTasks(job).filter(hasIndices);
  const { name } = tasks.find((one) => one.name === query.task) ?? tasks.find(hasItems) ?? tasks[0];
  const load = () => list(["runs", run.run, "elements"], "elements", { select: name, limit: ELEMENTS_MAX });
  return html`<${Loaded} live=${useRunLive(run, load, [name])}>
    ${(page) => html`<${Sheet} run=${run.run} task=${name} ...${{ page, tasks, query }} />`}
  <//>`;
}
