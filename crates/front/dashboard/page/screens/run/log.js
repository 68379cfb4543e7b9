// The merged output of a run, with a filter and a search.

import { count, number } from "../../lib/format.js";
import { expressionOf } from "../../lib/lines.js";
import { linkWith, setQuery } from "../../lib/route.js";
import { allTasks, shortener } from "../../lib/tasks.js";
import { useValue } from "../../lib/value.js";
import { useSending } from "../../parts/action.js";
import { Failure, Field, Filter } from "../../parts/basics.js";
import { Download } from "../../parts/download.js";
import { isNarrow, Output, useLines } from "../../parts/output.js";
import { html, useLayoutEffect, useMemo, useState } from "../../vendor/preact.js";
import { TakenOver, useElementNames } from "./elements.js";

const STREAMS = [
  ["", "both"],
  ["stdout", "stdout"],
  ["stderr", "stderr"],
];
const ZONES = [
  ["local", "local"],
  ["none", "no times"],
  ["UTC", "UTC"],
];
const STATES = { loading: "loading", following: "live", cut: "connection lost, trying again", complete: "complete" };

/** Returns what `make` does, or its error as `{ error }`. */
function attempt(make) {
  try {
    return { value: make() };
  } catch (error) {
    return { error };
  }
}

/** The lines that pass a filter. Only new ones are tested. */
function useRows(lines, wanted) {
  const kept = useMemo(() => {
    lines.changedFrom = 0;
    return [];
  }, [lines, wanted]);
  if (!wanted) return { length: lines.texts.length, line: (row) => row };
  while (kept.at(-1) >= lines.changedFrom) kept.pop();
  for (let line = lines.changedFrom; line < lines.texts.length; line++) if (lines.find(line, wanted)) kept.push(line);
  lines.changedFrom = lines.texts.length;
  return { length: kept.length, line: (row) => kept[row] };
}

function Search({ lines, rows, marked, isExpression, setMatch }) {
  const [found, setFound] = useState("");
  const { onSubmit, error } = useSending(async ({ search, back }) => {
    const wanted = expressionOf(search, isExpression);
    const hits = [];
    for (let row = 0; row < rows.length; row++) if (lines.find(rows.line(row), wanted)) hits.push(rows.line(row));
    const at = back ? hits.findLastIndex((line) => line < marked) : hits.findIndex((line) => !(line <= marked));
    const hit = at >= 0 ? at : back ? hits.length - 1 : 0;
    setFound(hits.length ? `${number(hit + 1)} of ${number(hits.length)}` : "no match");
    if (!hits.length) return setMatch();
    const line = lines.dropped + hits[hit] + 1;
    setMatch({ lines, line, ...lines.find(hits[hit], wanted) });
    setQuery({ line });
  });
  return html`<form onSubmit=${onSubmit}>
    <${Field} label="Search" name="search" required />
    <button aria-label="Next match">↓</button><button name="back" value="true" aria-label="Previous match">↑</button>
    <small role="status">${error ? "not an expression" : found}</small>
  </form>`;
}

function clockOf(zone) {
  const parts = { hour: "2-digit", minute: "2-digit", second: "2-digit", fractionalSecondDigits: 3 };
  return (
    zone !== "none" && new Intl.DateTimeFormat("en-GB", { ...parts, timeZone: zone === "local" ? undefined : zone })
  );
}

export default function Log({
  detail: { run, job, rerun_of },
  query: { task = "", index, stream, filter, expression, zone, line },
}) {
  const select = index ? `${task}[${index}]` : task;
  const lines = useLines(run.run, select, stream);
  const state = useValue(lines.state);
  const wanted = useMemo(() => attempt(() => filter && expressionOf(filter, expression)), [filter, expression]);
  const clock = useMemo(() => attempt(() => clockOf(zone ?? (isNarrow() ? "none" : "local"))), [zone]);
  const zones = useMemo(() => [...ZONES, ...Intl.supportedValuesOf("timeZone").map((name) => [name, name])], []);
  const rows = useRows(lines, wanted.value);
  const [follows, setFollows] = useState(!line && !run.ended_at);
  useLayoutEffect(() => void (line && setFollows(false)), [line]);
  const marked = line - 1 - lines.dropped;
  const [found, setMatch] = useState();
  const match = found?.lines === lines && found.line === Number(line) ? found : undefined;
  const tasks = useMemo(() => allTasks(job), [job]);
  const short = useMemo(() => shortener(tasks.map(({ name }) => name)), [tasks]);
  const elementName = useElementNames(run, task ? tasks.filter(({ name }) => name === task) : tasks);
  const nameOf = (source) =>
    (tasks.length > 1 && !task ? short(source.task) : "") +
    elementName(source) +
    (source.attempt > 1 ? `#${source.attempt}` : "");
  const choices = [["", "all"], ...tasks.slice(0, 2500).map(({ name }) => [name, short(name)])];
  const total = count(lines.texts.length, "line");
  const progress = state === "complete" && lines.hasMarks ? "ended" : STATES[state];
  return html`<search class="filters">
      ${tasks.length > 1 && html`<${Filter} label="Task" name="task" choices=${choices} />`}
      ${run.elements > tasks.length && html`<${Filter} label="Index" name="index" placeholder="3, or 1-10" />`}
      <${Filter} label="Stream" name="stream" choices=${STREAMS} />
      <${Filter} label="Times" name="zone" usual=${isNarrow() ? "none" : "local"} choices=${zones} />
      <${Filter} label="Filter" name="filter" isInstant />
      <${Search} lines=${lines} rows=${rows} marked=${marked} isExpression=${expression} setMatch=${setMatch} />
      <${Filter} label="Regular expressions" name="expression" type="checkbox" />
    </search>
    <${Failure} error=${wanted.error ?? clock.error ?? (state instanceof Error && state)} />
    ${rerun_of && html`<${TakenOver} run=${run.run} task=${task || (index && tasks[0].name)} index=${index} />`}
    <div class="toolbar">
      <span class="muted" aria-busy=${state === "loading"}>
        ${filter && `${number(rows.length)} of `}${total}${progress && `, ${progress}`}
        ${lines.dropped > 0 && `; ${number(lines.dropped)} earlier ones are only in the download`}
      </span>
      <${Field} label="Follow" type="checkbox" checked=${follows} onChange=${({ target }) => setFollows(target.checked)} />
      <${Download} parts=${["runs", run.run, "output"]} query=${{ select, stream }} file=${`run-${run.run}.log`} />
    </div>
    <${Output} ...${{ lines, rows, marked, match, follows, setFollows, nameOf }} clock=${clock.value} hrefOf=${(line) => linkWith({ line })} />`;
}
