// The elements of an array as cells, by state, time or memory. Only the rows in view are drawn.

import { get } from "../../lib/api.js";
import { bytes, duration, number, ranges, UNSUCCESSFUL, words } from "../../lib/format.js";
import { go, linkWith } from "../../lib/route.js";
import { Filter, Loaded, Section, State } from "../../parts/basics.js";
import { useSize } from "../../parts/size.js";
import { html, useLayoutEffect, useMemo, useRef, useState } from "../../vendor/preact.js";
import { useRunLive } from "./elements.js";

const CELLS = [1, 2, 4, 8, 16, 32];
/** A million elements fit into it on a wide screen. */
const HEIGHT_MAX = 800;
/** Cells are as large as they can be within this height. */
const HEIGHT_WANTED = 400;
const PART = 1_000_000;
const COLUMNS_MAX = 8192;
/** Up to this many failures get a ring while cells are smaller than this. */
const [RINGS_MAX, RINGS_BELOW] = [300, 16];
const BY = [
  ["", "state"],
  ["time", "time"],
  ["memory", "peak memory"],
];
const SHOW = { time: (us) => duration(us / 1000), memory: bytes };
/** From little to much, as `.scale` has them. */
const RAMP = [
  [68, 1, 84],
  [59, 82, 139],
  [33, 145, 140],
  [94, 201, 98],
  [253, 231, 37],
];

const pixel = ([red, green, blue]) => (255 << 24) | (blue << 16) | (green << 8) | red;

/** The color that the style sheet gives a state. */
function colorOf(state) {
  const probe = document.body.appendChild(document.createElement("i"));
  probe.dataset.state = state;
  probe.style.color = "var(--state)";
  const color = pixel(getComputedStyle(probe).color.match(/\d+/g).map(Number));
  probe.remove();
  return color;
}

function shade(share) {
  const at = Math.min(RAMP.length - 2, Math.floor(share * (RAMP.length - 1)));
  const rest = share * (RAMP.length - 1) - at;
  return pixel(RAMP[at].map((channel, of) => Math.round(channel + rest * (RAMP[at + 1][of] - channel))));
}

/** The color and the state of each element. The colors have room for a last row that is not full. */
function paint({ count, from, states, values }) {
  const [colors, kinds, names] = [new Uint32Array(count + COLUMNS_MAX), new Uint8Array(count), Object.keys(states)];
  const totals = names.map((state, kind) => {
    let [total, color] = [0, colorOf(state)];
    for (const [first, last] of ranges(states[state])) {
      colors.fill(color, first - from, last - from + 1);
      kinds.fill(kind, first - from, last - from + 1);
      total += last - first + 1;
    }
    return total;
  });
  let [least, most] = [Infinity, 0];
  if (values) {
    for (let at = 0; at < count; at++) {
      if (values[at] && values[at] < least) least = values[at];
      if (values[at] > most) most = values[at];
    }
    const [shades, none] = [Array.from({ length: 256 }, (_, at) => shade(at / 255)), colorOf("waiting")];
    const factor = 255 / (Math.log(most / least) || 1);
    for (let at = 0; at < count; at++) {
      colors[at] = values[at] ? shades[Math.round(Math.log(values[at] / least) * factor)] : none;
    }
  }
  return { colors, kinds, names, totals, least, most };
}

/** The positions of the failures, if they are few. */
function fewFailures({ from, states }) {
  const all = UNSUCCESSFUL.flatMap((state) => (states[state] ? ranges(states[state]) : []));
  if (all.reduce((sum, [first, last]) => sum + last - first + 1, 0) > RINGS_MAX) return [];
  return all.flatMap(([first, last]) => Array.from({ length: last - first + 1 }, (_, at) => first - from + at));
}

/** One pixel for each cell; the style sheet enlarges them. A canvas of a new size would cost more than the drawing. */
function drawCells(canvas, colors, { columns, rows, top }) {
  const inView = new Uint8ClampedArray(colors.buffer, 4 * top * columns, 4 * rows * columns);
  canvas.getContext("2d").putImageData(new ImageData(inView, columns), 0, 0);
}

/** Converts between the positions of an array and its indices, which may be a list such as `1,3,5-7`. */
function indicesOf({ first, step, indices }) {
  if (!indices) return { indexAt: (at) => first + at * step, positionOf: (index) => (index - first) / step };
  let count = 0;
  const spans = ranges(indices).map(([from, to]) => {
    const span = { from, to, offset: from - count };
    count += to - from + 1;
    return span;
  });
  return {
    indexAt: (at) => at + spans.find(({ to, offset }) => at + offset <= to).offset,
    positionOf: (index) => index - spans.find(({ from, to }) => from <= index && index <= to)?.offset,
  };
}

function Cells({ map, by, chosen, open }) {
  const [frame, canvas] = [useRef(), useRef()];
  const { width } = useSize(frame);
  const { colors, kinds, names, totals, least, most } = useMemo(() => paint(map), [map]);
  const [[zoomed, setZoomed], [top, setTop], [pointed, setPointed]] = [useState(), useState(0), useState()];
  const cell =
    zoomed ?? CELLS.findLast((size) => Math.ceil(map.count / Math.floor(width / size)) * size <= HEIGHT_WANTED) ?? 1;
  const columns = Math.max(1, Math.min(COLUMNS_MAX, Math.floor(width / cell)));
  const allRows = Math.ceil(map.count / columns);
  const rows = Math.min(allRows, Math.floor(HEIGHT_MAX / cell));
  const { indexAt, positionOf } = useMemo(() => indicesOf(map), [map]);
  const indexOf = (at) => indexAt(map.from + at);
  const within = (at) => (Number.isInteger(at) && at >= 0 && at < map.count ? at : undefined);
  const marked = within(pointed) ?? within(positionOf(chosen) - map.from);
  const first = Math.min(top, allRows - rows);
  useLayoutEffect(
    () => drawCells(canvas.current, colors, { columns, rows, top: first }),
    [colors, width, columns, rows, first],
  );
  const show = (row) => {
    frame.current.scrollTop = row * cell;
    setTop(Math.round(frame.current.scrollTop / cell));
  };
  const center = useRef(0);
  useLayoutEffect(() => show(Math.max(0, Math.floor(center.current / columns - rows / 2))), [cell]);
  const zoom = (steps) => {
    center.current = marked ?? (first + rows / 2) * columns;
    setZoomed(CELLS[CELLS.indexOf(cell) + steps] ?? cell);
  };
  const under = ({ offsetX, offsetY }) =>
    within((first + Math.floor(offsetY / cell)) * columns + Math.floor(offsetX / cell));
  const point = (at) => {
    const row = Math.floor(at / columns);
    setPointed(at);
    show(Math.min(row, Math.max(first, row - rows + 1)));
  };
  const pointToNext = (kind) => {
    const later = kinds.indexOf(kind, (marked ?? -1) + 1);
    point(later >= 0 ? later : kinds.indexOf(kind));
    frame.current.focus({ preventScroll: true });
  };
  const legend = (state, kind) => html`<button type="button" class="small" title="Go to the next"
    onClick=${() => pointToNext(kind)}><${State} state=${state} text=${`${number(totals[kind])} ${words(state)}`} /></button>`;
  const inView = `, of which ${number(rows * columns)} are in view`;
  const onKeyDown = (event) => {
    const step = { ArrowLeft: -1, ArrowRight: 1, ArrowUp: -columns, ArrowDown: columns }[event.key];
    if (event.key === "Enter" && marked !== undefined) open(indexOf(marked));
    if (!step) return;
    event.preventDefault();
    point(marked === undefined ? first * columns : (within(marked + step) ?? marked));
  };
  const failures = useMemo(() => fewFailures(map), [map]);
  const ring = (at) => {
    const row = Math.floor(at / columns) - first;
    const style = { left: `${((at % columns) + 0.5) * cell}px`, top: `${(row + 0.5) * cell}px` };
    return (
      row >= 0 &&
      row < rows &&
      html`<b style=${style} title=${`Element ${indexOf(at)}`} onClick=${() => open(indexOf(at))} />`
    );
  };
  const value = map.values?.[marked];
  const markedRow = Math.floor(marked / columns) - first;
  const mark = { left: `${(marked % columns) * cell}px`, top: `${markedRow * cell}px` };
  return html`<div class="toolbar">
      ${
        map.values && most
          ? html`<span class="legend">${SHOW[by](least)}<i class="scale" />${SHOW[by](most)}</span>`
          : names.map(legend)
      }
      <span class="zoom">
        <button type="button" class="small" aria-label="Zoom out" onClick=${() => zoom(-1)}>−</button>
        <button type="button" class="small" aria-label="Zoom in" onClick=${() => zoom(1)}>+</button>
      </span>
    </div>
    <div class="heat-map" ref=${frame} style=${{ height: `${rows * cell}px` }} tabindex="0" role="application"
      aria-label="Elements. Arrows choose one, and Enter opens it." onKeyDown=${onKeyDown}
      onScroll=${({ target }) => setTop(Math.round(target.scrollTop / cell))}>
      <div style=${{ height: `${allRows * cell}px` }}>
        <div class=${cell >= 8 ? "cells apart" : "cells"}
          style=${{ width: `${columns * cell}px`, height: `${rows * cell}px`, "--cell": `${cell}px` }}>
          <canvas ref=${canvas} style=${{ width: `${width * cell}px` }} width=${width} height=${HEIGHT_MAX}
            onPointerMove=${(event) => setPointed(under(event))} onPointerLeave=${() => setPointed()}
            onClick=${(event) => under(event) !== undefined && open(indexOf(under(event)))} />
          ${cell < RINGS_BELOW && failures.map(ring)}
          ${markedRow >= 0 && markedRow < rows && html`<i style=${mark} />`}
        </div>
      </div>
    </div>
    <p class="muted" role="status">
      ${
        marked === undefined
          ? `${number(map.count)} elements${rows < allRows ? inView : ""}. Click one to open it.`
          : `Element ${indexOf(marked)}: ${words(names[kinds[marked]])}${value ? `, ${SHOW[by](value)}` : ""}`
      }
    </p>`;
}

export function HeatMap({ run, task, query: { by, from, index } }) {
  const load = () => get(["runs", run.run, "tasks", task, "map"], { values: by, from });
  const open = (chosen) => go(["runs", run.run, "tasks", task], { index: chosen, by, from });
  const parts = ({ elements }) =>
    Array.from(
      { length: Math.ceil(elements / PART) },
      (_, at) => html`<a href=${linkWith({ from: at * PART })}>Million ${at + 1}</a>`,
    );
  return html`<${Section} title="Elements">
    <div class="filters"><${Filter} label="Color by" name="by" choices=${BY} /></div>
    <${Loaded} live=${useRunLive(run, load, [task, by, from])}>
      ${(map) => html`<${Cells} map=${map} by=${by} chosen=${index} open=${open} />
        ${map.elements > PART && html`<p class="pages">${parts(map)}</p>`}`}
    <//>
  <//>`;
}
