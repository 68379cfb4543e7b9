// Where the times of a run are drawn, and which tasks have decided its length.

import { neededNames } from "./tasks.js";

/** A gap is shortened to this share of the time in which something ran. */
const GAP_SHARE = 0.04;

/** Maps instants to 0 to 1, with long gaps between the spans shortened. Returns `{ place, gaps }`. */
export function timeScale(spans) {
  const sorted = spans.toSorted((a, b) => a.start - b.start);
  const first = sorted[0].start;
  let [last, gaps] = [first, []];
  for (const { start, end } of sorted) {
    if (start > last) gaps.push({ start: last, end: start });
    last = Math.max(last, end);
  }
  const length = ({ start, end }) => end - start;
  const kept = Math.max(1, (last - first - gaps.reduce((sum, gap) => sum + length(gap), 0)) * GAP_SHARE);
  gaps = gaps.filter((gap) => length(gap) > 3 * kept);
  const shortened = (at) =>
    gaps.reduce((left, gap) => {
      const passed = Math.min(1, Math.max(0, (at - gap.start) / length(gap)));
      return left - passed * (length(gap) - kept);
    }, at - first);
  const whole = shortened(last) || 1;
  return { first, last, gaps, place: (at) => shortened(at) / whole };
}

/**
 * The names of the task that ended last, of the task that it needs that ended last, and so on.
 * `ends` has the end of each task that has started.
 */
export function criticalPath({ tasks, finally: last = [] }, ends) {
  const needs = new Map(tasks.map((task) => [task.name, neededNames(task)]));
  for (const task of last) needs.set(task.name, task.needs?.length ? neededNames(task) : tasks.map(({ name }) => name));
  const later = (one, other) => (ends.has(other) && !(ends.get(one) > ends.get(other)) ? other : one);
  const path = new Set();
  for (let name = [...ends.keys()].reduce(later, null); name; name = needs.get(name)?.reduce(later, null))
    path.add(name);
  return path;
}
