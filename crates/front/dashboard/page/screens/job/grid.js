// The latest runs of a job by tasks, with their durations above. The cells are a few paths, however many there are.

import { duration, number, occasion, ranges, stateOfRun, time, UNSUCCESSFUL, words } from "../../lib/format.js";
import { link } from "../../lib/route.js";
import { foldName, isMoreUrgent, shortener, stemOf } from "../../lib/tasks.js";
import { useSize } from "../../parts/size.js";
import { html, useLayoutEffect, useMemo, useRef, useState } from "../../vendor/preact.js";

/** As in the style sheet. */
const ROW = 24;
const [COLUMN_MIN, COLUMN_MAX, GAP] = [12, 26, 3];
/** With fewer tasks, none are folded. */
const FOLDED_FROM = 16;

/** Each row has its `members`, positions in `tasks`. Those that differ in trailing digits share one, which opens. */
function rowsOf(tasks, opened) {
  const [short, stems] = [shortener(tasks), new Map()];
  for (const [at, name] of tasks.entries()) {
    const stem = tasks.length < FOLDED_FROM ? name : stemOf(name);
    if (!stems.has(stem)) stems.set(stem, []);
    stems.get(stem).push(at);
  }
  const single = (isInside) => (at) => ({ label: short(tasks[at]), title: tasks[at], members: [at], isInside });
  return [...stems].flatMap(([stem, members]) => {
    if (members.length === 1) return members.map(single(false));
    const fold = {
      label: `${foldName(short(tasks[members[0]]))} ×${number(members.length)}`,
      title: `${stem}…`,
      members,
      stem,
    };
    return [fold, ...(opened.includes(stem) ? members.map(single(true)) : [])];
  });
}

/** For each run and row the task that stands for it, with its state. */
function cellsOf(runs, rows) {
  return runs.map(({ run, states }) => {
    const of = [];
    for (const [state, text] of Object.entries(states)) {
      for (const [first, last] of ranges(text)) for (let at = first; at <= last; at++) of[at] = state;
    }
    return rows.map(({ members }) => {
      const task = members.reduce((worst, at) => (of[at] && isMoreUrgent(of[at], of[worst]) ? at : worst));
      const isRepaired = run.repaired_by && [...UNSUCCESSFUL, "upstream_failed"].includes(of[task]);
      return { task, state: isRepaired ? "repaired" : of[task] };
    });
  });
}

function Durations({ runs, column }) {
  const took = ({ started_at, ended_at }) =>
    started_at ? (ended_at ? Date.parse(ended_at) : Date.now()) - Date.parse(started_at) : 0;
  const longest = Math.max(1, ...runs.map(({ run }) => took(run)));
  const bar = ({ run, version, rerun_of }, at) => {
    const text = [
      `Run ${run.run}`,
      occasion(run),
      words(stateOfRun(run)),
      duration(took(run)),
      time(run.submitted_at),
      version && `version ${version}`,
      rerun_of && `rerun of ${rerun_of}`,
    ];
    const isNew = at > 0 && version && runs[at - 1].version && version > runs[at - 1].version;
    return html`<a key=${run.run} href=${link(["runs", run.run])} tabindex="-1" class=${isNew && "new"} data-version=${version}
      title=${text.filter(Boolean).join(", ")} style=${{ width: `${column}px` }}>
      <i data-state=${stateOfRun(run)} style=${{ height: `${(100 * took(run)) / longest}%` }} />
    </a>`;
  };
  return html`<div class="names"><small>up to ${duration(longest)}</small></div><div class="durations" aria-hidden="true">${runs.map(bar)}</div>`;
}

/** The day of each run, or its time if all are of one day. A label is left out if it repeats the one before. */
function Dates({ runs, column }) {
  const moments = runs.map(({ run }) => run.tick ?? new Date(run.submitted_at).toLocaleString("sv"));
  const isOneDay = new Set(moments.map((moment) => moment.slice(0, 10))).size === 1;
  const labels = moments.map((moment) => (isOneDay ? moment.slice(11, 16) : moment.slice(5, 10)));
  const label = (text, at) => html`<small style=${{ width: `${column}px` }}>${text !== labels[at - 1] && text}</small>`;
  return html`<p class="names" /><p class="dates" aria-hidden="true">${labels.map(label)}</p>`;
}

export function Grid({ grid }) {
  const [frame, names] = [useRef(), useRef()];
  const [[opened, setOpened], [pointed, setPointed]] = [useState([]), useState()];
  const runs = useMemo(() => grid.runs.toReversed(), [grid]);
  const rows = useMemo(() => rowsOf(grid.tasks, opened), [grid, opened]);
  const cells = useMemo(() => cellsOf(runs, rows), [runs, rows]);
  const room = useSize(frame).width - useSize(names).width - 16;
  const column = Math.max(COLUMN_MIN, Math.min(COLUMN_MAX, Math.floor(room / runs.length)));
  const paths = useMemo(() => {
    const found = {};
    for (const [x, own] of cells.entries()) {
      for (const [y, { state }] of own.entries()) {
        if (state)
          found[state] =
            `${found[state] ?? ""}M${x * column + GAP} ${y * ROW + GAP + 1}h${column - 2 * GAP}v${ROW - 2 * GAP - 2}h${2 * GAP - column}z`;
      }
    }
    return Object.entries(found).map(([state, d]) => html`<path data-state=${state} d=${d} />`);
  }, [cells, column]);
  useLayoutEffect(() => frame.current.scrollTo({ left: frame.current.scrollWidth }), [runs.length, column]);

  const cellAt = ([x, y] = []) => cells[x]?.[y];
  const hrefOf = (at) =>
    link(["runs", runs[at[0]].run.run, "log"], { task: cellAt(at).state && grid.tasks[cellAt(at).task] });
  const under = ({ currentTarget, x, y }) => {
    const { left, top } = currentTarget.getBoundingClientRect();
    return [Math.floor((x - left) / column), Math.floor((y - top) / ROW)];
  };
  const onKeyDown = (event) => {
    const step = { ArrowLeft: [-1, 0], ArrowRight: [1, 0], ArrowUp: [0, -1], ArrowDown: [0, 1] }[event.key];
    if (event.key === "Enter" && cellAt(pointed)) location.assign(hrefOf(pointed));
    if (!step) return;
    event.preventDefault();
    const next = pointed ? pointed.map((at, axis) => at + step[axis]) : [runs.length - 1, 0];
    if (cellAt(next)) setPointed(next);
    requestAnimationFrame(() =>
      frame.current?.querySelector(".cursor")?.scrollIntoView({ block: "nearest", inline: "nearest" }),
    );
  };
  const toggle = (stem) =>
    setOpened(opened.includes(stem) ? opened.filter((other) => other !== stem) : [...opened, stem]);
  const name = (
    { label, title, stem, isInside },
    y,
  ) => html`<li title=${title} class=${`${isInside ? "inside" : ""} ${pointed?.[1] === y ? "pointed" : ""}`}>
    ${stem === undefined ? label : html`<button type="button" class="fold" aria-expanded=${opened.includes(stem)} onClick=${() => toggle(stem)}>${label}</button>`}
  </li>`;
  const [cell, run] = [cellAt(pointed), runs[pointed?.[0]]?.run];
  return html`<div class="grid" ref=${frame}>
      <${Durations} runs=${runs} column=${column} />
      <ol class="names" ref=${names}>${rows.map(name)}</ol>
      <svg width=${runs.length * column} height=${rows.length * ROW} tabindex="0" role="application"
        aria-label="Tasks by runs. Arrows choose one, and Enter opens its log." onKeyDown=${onKeyDown}
        onPointerMove=${(event) => setPointed(under(event))} onPointerLeave=${() => setPointed()}
        onClick=${(event) => cellAt(under(event)) && location.assign(hrefOf(under(event)))}>
        ${paths}${cell && html`<rect class="cursor" x=${pointed[0] * column + 1} y=${pointed[1] * ROW + 2} width=${column - 2} height=${ROW - 4} rx="3" />`}
      </svg>
      <${Dates} runs=${runs} column=${column} />
    </div>
    <p class="muted" role="status">
      ${
        cell
          ? `Run ${run.run} ${occasion(run) || `of ${time(run.submitted_at)}`}: ${cell.state ? `${grid.tasks[cell.task]} ${words(cell.state)}` : "it has no such task"}`
          : `Since ${time(runs[0].run.submitted_at)}, the latest on the right. A cell leads to its log, and a bar to its run.${runs.some(({ run }) => run.repaired_by) ? " Turquoise has failed, and is repaired." : ""}`
      }
    </p>`;
}
