// The tasks of a job: their names as they are shown, and their states taken together.

import { UNSUCCESSFUL } from "./format.js";

/** If a name is still longer, all lose what stands before their last dot. */
const NAME_MAX = 28;
/** The state that stands for several is the first of these that any has. */
const URGENCY = [
  ...UNSUCCESSFUL,
  ...["approval", "running", "stopping", "unknown", "scheduled", "queued", "waiting"],
  ...["canceled", "upstream_failed", "succeeded", "skipped"],
];

export const allTasks = (job) => [...job.tasks, ...(job.finally ?? [])];
export const neededNames = (task) => [task.needs ?? []].flat().map((name) => name.replace("[*]", ""));
export const hasItems = (task) => Boolean(task.each || task.each_node || task.items || task.matrix || task.fields);
export const hasIndices = (task) => Boolean(task.array || task.gang) || hasItems(task);
export const isMoreUrgent = (state, other) => !other || URGENCY.indexOf(state) < URGENCY.indexOf(other);

/** The name of a task's image, with its digest or id once the run has resolved it. */
export function imageOf(task, images = []) {
  const name = task.container?.image;
  const digests = images
    .filter((one) => one.tasks.includes(task.name) && (one.inherited || !name.includes("@")))
    .map((one) => `${one.digest ?? one.id}${one.inherited ? " for inherited results" : ""}`);
  return digests.length > 0 ? `${name} (${digests.join(", ")})` : name;
}

/** The nodes that these tasks are limited to by name, if those are the same for all of them. */
export function namedNodes(tasks) {
  const lists = new Set(tasks.map(({ nodes }) => nodes?.names?.join(", ")));
  return lists.size === 1 ? [...lists][0] : undefined;
}

/** The values of its parameters, by name. */
export function parameters(job) {
  const variables = Object.entries(job.tasks[0].env ?? {}).filter(([name]) => name.startsWith("PARAM_"));
  return Object.fromEntries(variables.map(([name, value]) => [name.slice(6).toLowerCase(), value]));
}

/** What tasks share whose names differ only in trailing digits. */
export const stemOf = (name) => name.replace(/\d+$/, "");

/** Returns a function that drops from a name what tells it from none of the others. */
export function shortener(names) {
  let prefix = names.length > 1 ? stemOf(names[0]).slice(0, -1) : "";
  for (const name of names) while (!stemOf(name).slice(0, -1).startsWith(prefix)) prefix = prefix.slice(0, -1);
  // Only whole words are dropped, and `_ID` before a number is none.
  const dropped = prefix.replace(/[_.-]I$/, "").replace(/[^_.-]*$/, "").length;
  const last = (name) => name.slice(Math.max(dropped, name.search(/[^.]*[^\d.][^.]*[\d.]*$/)));
  const isLong = names.some((name) => name.length - dropped > NAME_MAX);
  return isLong && new Set(names.map(last)).size === names.length ? last : (name) => name.slice(dropped);
}

/** The name of a fold, from the short name of one of its tasks. */
export const foldName = (name) => stemOf(name).replace(/(?<=.)[_.-]+(ID)?$/i, "") || "…";
