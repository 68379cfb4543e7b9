// The merged output of a run. Only the lines in view are in the page.

import { request } from "../../lib/api.js";
import { count, number, printable } from "../../lib/format.js";
import { Lines, matcher } from "../../lib/lines.js";
import { linkWith, setQuery } from "../../lib/route.js";
import { useValue } from "../../lib/value.js";
import { useSending } from "../../parts/action.js";
import { Failure, Field, Filter } from "../../parts/basics.js";
import { useSize } from "../../parts/size.js";
import { html, useLayoutEffect, useMemo, useRef, useState } from "../../vendor/preact.js";

/** As in the style sheet. */
const ROW = 20;
/** Browsers limit the height of an element. A longer log scrolls faster. */
const HEIGHT_MAX = 8_000_000;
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

function useLines(run, select, stream) {
  const lines = useMemo(() => new Lines(), [run, select, stream]);
  const [, redraw] = useState();
  useLayoutEffect(() => {
    const stop = new AbortController();
    let frame;
    const unwatch = lines.version.watch((version) => {
      cancelAnimationFrame(frame);
      frame = requestAnimationFrame(() => redraw([version]));
    });
    lines.read(run, { select, stream }, stop.signal);
    return () => {
      stop.abort();
      unwatch();
    };
  }, [lines]);
  return lines;
}

/** The lines that pass a filter. Only new ones are tested. */
function useRows(lines, passes) {
  const kept = useMemo(() => {
    lines.changedFrom = 0;
    return [];
  }, [lines, passes]);
  if (!passes) return { length: lines.texts.length, line: (row) => row };
  while (kept.at(-1) >= lines.changedFrom) kept.pop();
  for (let line = lines.changedFrom; line < lines.texts.length; line++) if (passes(lines.texts[line])) kept.push(line);
  lines.changedFrom = lines.texts.length;
  return { length: kept.length, line: (row) => kept[row] };
}

/** The first row at or after a line. */
function rowOf(rows, line) {
  let [low, high] = [0, rows.length];
  while (low < high) {
    const middle = (low + high) >> 1;
    if (rows.line(middle) < line) low = middle + 1;
    else high = middle;
  }
  return low;
}

function View({ lines, rows, marked, follows, setFollows, clock, nameOf }) {
  const frame = useRef();
  const { height } = useSize(frame);
  const [top, setTop] = useState(0);
  const inView = Math.floor(height / ROW);
  const [last, whole] = [Math.max(0, rows.length - inView), Math.min(rows.length * ROW, HEIGHT_MAX)];
  const range = Math.max(1, whole - height);
  const first = follows ? last : Math.min(top, last);
  const scrolled = useRef(0);
  useLayoutEffect(() => {
    const wanted = last && (first / last) * range;
    if (Math.abs(frame.current.scrollTop - wanted) > ROW || follows) frame.current.scrollTop = wanted;
    scrolled.current = frame.current.scrollTop;
  }, [first, whole, follows, height]);
  const hasMarked = marked < lines.texts.length;
  useLayoutEffect(() => {
    const row = rowOf(rows, marked);
    if (hasMarked && (row < first || row >= first + inView)) setTop(Math.max(0, row - (inView >> 1)));
  }, [marked, hasMarked]);
  const onScroll = ({ target: { scrollTop, scrollHeight, clientHeight } }) => {
    if (scrollTop === scrolled.current) return;
    scrolled.current = scrollTop;
    setTop(Math.round((scrollTop / range) * last));
    setFollows(scrollTop >= scrollHeight - clientHeight - 1);
  };
  // It stays where it is when following ends.
  useLayoutEffect(() => void (follows && setTop(last)), [follows, last]);
  const digits = `${String(lines.dropped + lines.texts.length).length}ch`;
  const show = (_, at) => {
    const line = rows.line(first + at);
    const [source, place] = [lines.sources[line], lines.dropped + line + 1];
    return html`<div class=${`${source.stream} ${line === marked ? "marked" : ""}`}>
      <a href=${linkWith({ line: place })} tabindex="-1" style=${{ width: digits }}>${place}</a>
      ${clock && html`<time>${clock.format(lines.times[line])}</time>`}
      ${nameOf && html`<b>${nameOf(source)}</b>`}
      <span>${printable(lines.texts[line].replace(/\r$/, ""))}</span>
    </div>`;
  };
  return html`<div class="log" ref=${frame} tabindex="0" role="group" aria-label="Output" onScroll=${onScroll}>
    <div style=${{ height: `${whole}px` }}>
      <div class="rows">${Array.from({ length: Math.min(inView, rows.length - first) }, show)}</div>
    </div>
  </div>`;
}

function Search({ lines, rows, marked, isExpression }) {
  const [found, setFound] = useState("");
  const { onSubmit, error } = useSending(async ({ search, back }) => {
    const matches = matcher(search, isExpression);
    const hits = [];
    for (let row = 0; row < rows.length; row++) if (matches(lines.texts[rows.line(row)])) hits.push(rows.line(row));
    const at = back ? hits.findLastIndex((line) => line < marked) : hits.findIndex((line) => !(line <= marked));
    const hit = at >= 0 ? at : back ? hits.length - 1 : 0;
    setFound(hits.length ? `${number(hit + 1)} of ${number(hits.length)}` : "no match");
    if (hits.length) setQuery({ line: lines.dropped + hits[hit] + 1 });
  });
  return html`<form onSubmit=${onSubmit}>
    <${Field} label="Search" name="search" required />
    <button aria-label="Next match">↓</button><button name="back" value="true" aria-label="Previous match">↑</button>
    <small role="status">${error ? "not an expression" : found}</small>
  </form>`;
}

function Download({ run, select, stream }) {
  const { onSubmit, error } = useSending(async () => {
    const href = URL.createObjectURL(await (await request(["runs", run, "output"], { select, stream })).blob());
    Object.assign(document.createElement("a"), { href, download: `run-${run}.log` }).click();
    setTimeout(() => URL.revokeObjectURL(href), 60_000);
  });
  return html`<form onSubmit=${onSubmit}><button class="small">Download</button><${Failure} error=${error} /></form>`;
}

/** There, times would push the text out of sight. */
const isNarrow = () => innerWidth < 760;

function clockOf(zone) {
  const parts = { hour: "2-digit", minute: "2-digit", second: "2-digit", fractionalSecondDigits: 3 };
  return (
    zone !== "none" && new Intl.DateTimeFormat("en-GB", { ...parts, timeZone: zone === "local" ? undefined : zone })
  );
}

export function Log({ detail: { run, job }, query: { task = "", index, stream, filter, expression, zone, line } }) {
  const select = index ? `${task}[${index}]` : task;
  const lines = useLines(run.run, select, stream);
  const state = useValue(lines.state);
  const passes = useMemo(() => attempt(() => filter && matcher(filter, expression)), [filter, expression]);
  const clock = useMemo(() => attempt(() => clockOf(zone ?? (isNarrow() ? "none" : "local"))), [zone]);
  const zones = useMemo(() => [...ZONES, ...Intl.supportedValuesOf("timeZone").map((name) => [name, name])], []);
  const rows = useRows(lines, passes.value);
  const [follows, setFollows] = useState(!line && !run.ended_at);
  useLayoutEffect(() => void (line && setFollows(false)), [line]);
  const marked = line - 1 - lines.dropped;
  const tasks = useMemo(() => new Map([...job.tasks, ...(job.finally ?? [])].map((one) => [one.name, one])), [job]);
  const nameOf = (source) =>
    (tasks.size > 1 ? source.task : "") +
    (tasks.get(source.task)?.array ? `[${source.index}]` : "") +
    (source.attempt > 1 ? `#${source.attempt}` : "");
  const choices = [["", "all"], ...[...tasks.keys()].slice(0, 2500).map((name) => [name, name])];
  const total = count(lines.texts.length, "line");
  return html`<search class="filters">
      ${tasks.size > 1 && html`<${Filter} label="Task" name="task" choices=${choices} />`}
      ${run.elements > tasks.size && html`<${Filter} label="Index" name="index" placeholder="3, or 1-10" />`}
      <${Filter} label="Stream" name="stream" choices=${STREAMS} />
      <${Filter} label="Times" name="zone" usual=${isNarrow() ? "none" : "local"} choices=${zones} />
      <${Filter} label="Filter" name="filter" isInstant />
      <${Search} lines=${lines} rows=${rows} marked=${marked} isExpression=${expression} />
      <${Filter} label="Regular expressions" name="expression" type="checkbox" />
    </search>
    <${Failure} error=${passes.error ?? clock.error ?? (state instanceof Error && state)} />
    <div class="toolbar">
      <span class="muted" aria-busy=${state === "loading"}>
        ${filter && `${number(rows.length)} of `}${total}${STATES[state] && `, ${STATES[state]}`}
        ${lines.dropped > 0 && `; ${number(lines.dropped)} earlier ones are only in the download`}
      </span>
      <${Field} label="Follow" type="checkbox" checked=${follows} onChange=${({ target }) => setFollows(target.checked)} />
      <${Download} run=${run.run} select=${select} stream=${stream} />
    </div>
    <${View} ...${{ lines, rows, marked, follows, setFollows }} clock=${clock.value} nameOf=${nameOf} />`;
}
