// The tasks of a run or a job as boxes. An array is one box, and so are tasks that differ only in a number.

import { fold } from "../lib/fold.js";
import { count, inOrder, number, sum, UNSUCCESSFUL, words } from "../lib/format.js";
import { layout } from "../lib/layout.js";
import { isMoreUrgent } from "../lib/tasks.js";
import { html, useMemo, useState } from "../vendor/preact.js";
import { countsInWords, Empty } from "./basics.js";
import { HEIGHT_MAX, Viewport } from "./viewport.js";

const [WIDTH_MIN, WIDTH_MAX, HEIGHT, PADDING] = [124, 340, 40, 9];
const TASKS_MAX = 5000;
/** Of more boxes, only those near the view are drawn. */
const ALL_DRAWN_MAX = 300;
/** This many tasks that need a person are taken out of their folds. */
const APART_MAX = 3;
/** One failure among a million must still be seen. */
const SHARE_MIN = 4;

const ruler = new OffscreenCanvas(1, 1).getContext("2d");
/** The fonts are those of the style sheet. */
function widthOf(text, font = "600 13px") {
  ruler.font = `${font} system-ui, sans-serif`;
  return ruler.measureText(text).width;
}

/** Names differ at their ends, so a long one loses its middle. */
function cut(text) {
  const fitting = Math.floor((text.length * (WIDTH_MAX - 2 * PADDING)) / widthOf(text));
  return fitting < text.length ? `${text.slice(0, fitting / 2 - 2)}…${text.slice(2 - fitting / 2)}` : text;
}

const stateOf = (task) => (task.awaits_approval ? "approval" : task.state);

/** The boxes for these tasks, in the direction in which they can be drawn larger. */
function draw(tasks, isApart) {
  const boxes = fold(tasks, isApart);
  for (const box of boxes) {
    const many = number(box.members.length > 1 ? box.members.length : (tasks[box.members[0]].elements ?? 1));
    box.label = cut(box.label) + (box.members.length > 1 ? ` ×${many}` : "");
    const longest = many === "1" ? "" : `${many} of ${many} did not run`;
    const text = Math.max(widthOf(box.label), widthOf(longest, "11px"));
    Object.assign(box, { width: Math.max(WIDTH_MIN, 2 * Math.ceil(text / 2 + PADDING)), height: HEIGHT });
  }
  const room = Math.min(1150, innerWidth);
  const fit = ({ width, height }) => Math.min(1, room / width, HEIGHT_MAX / height);
  const [right, down] = [layout(boxes, false), layout(boxes, true)];
  return { boxes, ...(fit(right) >= Math.min(0.85, fit(down)) ? right : down) };
}

/** The state of a box, and the states of its tasks, or of the elements of its one task. */
function statusOf(members) {
  if (members.length === 1) return { state: stateOf(members[0]), counts: members[0].counts ?? {} };
  const counts = {};
  for (const state of members.map(stateOf).filter(Boolean)) counts[state] = (counts[state] ?? 0) + 1;
  return {
    state: Object.keys(counts).reduce((one, other) => (isMoreUrgent(other, one) ? other : one), undefined),
    counts,
  };
}

function Face({ label, width, members, state, counts }) {
  const all = sum(Object.values(counts));
  const name = state === "upstream_failed" ? "did not run" : words(state ?? "not run");
  const share = all === counts[state] ? number(all) : `${number(counts[state] ?? 0)} of ${number(all)}`;
  const text = all > 1 ? `${share} ${name}` : name;
  const parts = inOrder(counts);
  let left = PADDING;
  const part = ([shown, some]) => {
    const length = SHARE_MIN + ((width - 2 * PADDING - SHARE_MIN * parts.length) * some) / all;
    left += length;
    return html`<rect class="share" data-state=${shown} x=${left - length} y=${HEIGHT - 5} width=${length} height="3" />`;
  };
  return html`${members.length > 1 && html`<rect x="4" y="4" width=${width} height=${HEIGHT} rx="6" />`}
    <rect class="face" width=${width} height=${HEIGHT} rx="6" />
    <text x=${PADDING} y="16">${label}</text>
    <text x=${PADDING} y="31" class="detail">${members[0].finally ? `${text}, finally` : text}</text>
    ${parts.length > 1 && parts.map(part)}`;
}

function Box({ box: { key, label }, place: { x, y, width }, members, mark, hrefOf, open }) {
  const status = statusOf(members);
  const face = Face({ label, width, members, ...status });
  const shared = { class: `box ${mark}`, "data-state": status.state ?? "waiting", transform: `translate(${x} ${y})` };
  if (members.length === 1) {
    const [{ name }] = members;
    return html`<a href=${hrefOf(name)} ...${shared}><title>${name}: ${countsInWords(status.counts)}</title>${face}</a>`;
  }
  const onKeyDown = ({ key: pressed }) => pressed === "Enter" && open(key, members[members.length >> 1].name);
  return html`<g role="button" tabindex="0" ...${shared} onClick=${() => open(key, members[members.length >> 1].name)} onKeyDown=${onKeyDown}>
    <title>Open ${count(members.length, "task")}: ${countsInWords(status.counts)}</title>${face}
  </g>`;
}

/** `id` changes with the job that the tasks are of. `hrefOf` gives the address for the name of a task. */
export function Graph({ id, tasks: all, chosen, hrefOf }) {
  const tasks = all.slice(0, TASKS_MAX);
  const [[opened, setOpened], [sought, setSought], [found, setFound]] = [useState([]), useState(""), useState()];
  const urgent = tasks.filter((task) => [...UNSUCCESSFUL, "approval"].includes(stateOf(task))).slice(0, APART_MAX);
  const apart = [chosen, found, ...urgent.map(({ name }) => name)].filter(Boolean);
  const drawn = useMemo(
    () => draw(tasks, (name, key) => opened.includes(key) || apart.includes(name)),
    [id, tasks.length, opened, apart.join()],
  );
  const boxOf = (name) => drawn.boxes.find(({ members }) => tasks[members[0]].name === name);
  const isMatch = ({ name }) => sought && name.toLowerCase().includes(sought.toLowerCase());
  const matches = tasks.filter(isMatch);
  const findNext = (event) => {
    event.preventDefault();
    setFound(matches[(matches.findIndex(({ name }) => name === found) + 1) % matches.length]?.name);
  };
  const open = (key, middle) => {
    setOpened([...opened, key]);
    setFound(middle);
  };
  const own = boxOf(chosen);
  const near = drawn.boxes.flatMap((box) =>
    box === own
      ? [...box.parents].map((parent) => drawn.edge(parent, box))
      : box.parents.has(own)
        ? drawn.edge(own, box)
        : [],
  );
  const show = (box) => {
    const members = box.members.map((at) => tasks[at]);
    const mark = box === own ? "chosen" : members.some(isMatch) ? "match" : "";
    return html`<${Box} key=${box.key} place=${drawn.places.get(box)} ...${{ box, members, mark, hrefOf, open }} />`;
  };
  const tools = html`<form onSubmit=${findNext}>
      <input type="search" aria-label="Find a task" placeholder="Find a task" value=${sought} onInput=${({ target }) => setSought(target.value)} />
    </form>
    <span class="muted" role="status">${sought && `${number(matches.length)} of `}${count(all.length, "task")}</span>
    ${opened.length > 0 && html`<button type="button" class="small" onClick=${() => [setOpened([]), setFound()]}>Fold</button>`}`;
  const focus = drawn.places.get(boxOf(found ?? apart[0]) ?? drawn.boxes[0]);
  return html`<${Viewport} size=${drawn} focus=${focus} label="Graph" tools=${tools}>
      ${(isNear) => html`<path class="edges" d=${drawn.edges} /><path class="edges chosen" d=${near.join("")} />
        <path class="arrows" d=${drawn.arrows} />
        <g onClick=${({ target }) => target.closest("a") && setFound()}>
          ${drawn.boxes.filter((box) => drawn.boxes.length <= ALL_DRAWN_MAX || isNear(drawn.places.get(box))).map(show)}
        </g>`}
    <//>
    ${all.length > tasks.length && html`<${Empty}>Only the first ${number(TASKS_MAX)} tasks are drawn.<//>`}`;
}
