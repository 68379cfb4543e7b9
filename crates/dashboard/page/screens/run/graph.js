// The tasks of a run as boxes, from left to right. An array is one box.

import { count, inOrder, number, words } from "../../lib/format.js";
import { layers } from "../../lib/layout.js";
import { link } from "../../lib/route.js";
import { countsInWords, Empty } from "../../parts/basics.js";
import { useSize } from "../../parts/size.js";
import { html, useMemo, useRef, useState } from "../../vendor/preact.js";

const [WIDTH, HEIGHT, COLUMN, ROW, MARGIN] = [168, 44, 216, 56, 10];
const TASKS_MAX = 5000;
/** Of more tasks, only those near the view have a box. */
const ALL_DRAWN_MAX = 300;
/** The boxes are chosen again after scrolling this far. */
const SCROLL_STEP = 200;
/** One failure among a million must still be seen. */
const SHARE_MIN = 4;

const cut = (text, most) => (text.length > most ? `${text.slice(0, most - 1)}…` : text);
const corner = ({ column, row }) => [MARGIN + column * COLUMN, MARGIN + row * ROW];

function draw(tasks) {
  const nodes = layers(tasks);
  const edges = nodes.flatMap((node) =>
    node.parents.map((parent) => {
      const [[x1, y1], [x2, y2]] = [corner(parent), corner(node)];
      const [from, to, bend] = [y1 + HEIGHT / 2, y2 + HEIGHT / 2, (COLUMN - WIDTH) / 2];
      return `M${x1 + WIDTH} ${from}C${x1 + WIDTH + bend} ${from} ${x2 - bend} ${to} ${x2} ${to}`;
    }),
  );
  const corners = nodes.map(corner);
  const size = [WIDTH, HEIGHT].map((box, axis) => Math.max(...corners.map((at) => at[axis])) + box + MARGIN);
  return { corners, edges: edges.join(""), size };
}

function box(run, task, [x, y]) {
  const { name, elements, counts } = task;
  const state = task.awaits_approval ? "approval" : task.state;
  let text = task.awaits_approval ? "needs approval" : words(state);
  if (elements > 1) text = `${number(counts[state] ?? 0)} of ${number(elements)} ${text}`;
  let left = 0;
  const shares = inOrder(elements > 1 ? counts : {}).map(([shown, share]) => {
    const width = SHARE_MIN + ((WIDTH - 16 - SHARE_MIN * Object.keys(counts).length) * share) / elements;
    left += width;
    return html`<rect class="share" data-state=${shown} x=${8 + left - width} y=${HEIGHT - 7} width=${width} height="4" />`;
  });
  return html`<a key=${name} href=${link(["runs", run, "tasks", name])} data-state=${state} transform=${`translate(${x} ${y})`}>
    <title>${name}: ${countsInWords(counts)}</title>
    <rect width=${WIDTH} height=${HEIGHT} rx="6" />
    <text x="8" y="17">${cut(name, 19)}</text>
    <text x="8" y="32" class="detail">${cut(task.finally ? `${text}, finally` : text, 27)}</text>
    ${shares}
  </a>`;
}

export function Graph({ run, tasks }) {
  const [scale, setScale] = useState(1);
  const shown = tasks.length > TASKS_MAX ? tasks.slice(0, TASKS_MAX) : tasks;
  const { corners, edges, size } = useMemo(() => draw(shown), [run, tasks.length]);
  const [frame, [left, setLeft], [top, setTop]] = [useRef(), useState(0), useState(0)];
  const { width, height } = useSize(frame);
  const isNear = (at, from, length) =>
    at * scale > from - 2 * SCROLL_STEP && at * scale < from + length + 2 * SCROLL_STEP;
  const isDrawn = ([x, y]) => shown.length <= ALL_DRAWN_MAX || (isNear(x, left, width) && isNear(y, top, height));
  const boxes = shown.flatMap((task, at) => (isDrawn(corners[at]) ? box(run, task, corners[at]) : []));
  const onScroll = ({ target: { scrollLeft, scrollTop } }) => {
    setLeft(scrollLeft - (scrollLeft % SCROLL_STEP));
    setTop(scrollTop - (scrollTop % SCROLL_STEP));
  };
  const zoom = (label, text, factor) => html`<button type="button" class="small" aria-label=${label}
    onClick=${() => setScale(Math.min(1, Math.max(1 / 32, scale * factor)))}>${text}</button>`;
  return html`<div class="toolbar">
      <span class="muted">${count(tasks.length, "task")}</span>${zoom("Zoom out", "−", 0.5)}${zoom("Zoom in", "+", 2)}
    </div>
    <div class="graph" ref=${frame} onScroll=${onScroll}>
      <svg viewBox=${`0 0 ${size.join(" ")}`} width=${size[0] * scale} height=${size[1] * scale}>
        <path d=${edges} />${boxes}
      </svg>
    </div>
    ${shown !== tasks && html`<${Empty}>Only the first ${number(TASKS_MAX)} tasks are drawn.<//>`}`;
}
