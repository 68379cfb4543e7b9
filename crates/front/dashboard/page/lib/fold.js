// Turns the tasks of a graph into boxes, of which one may stand for many tasks.

import { foldName, shortener, stemOf } from "./tasks.js";

/** A smaller graph is not folded. */
const FOLDED_FROM = 16;

/** For each task its parents by position, and its level: one after that of its last parent. */
function levelsOf(tasks) {
  const positions = new Map(tasks.map(({ name }, at) => [name, at]));
  const nodes = tasks.map((task) => {
    const parents = [...new Set(task.needs)].filter((name) => positions.has(name)).map((name) => positions.get(name));
    return { parents, waits: parents.length, children: [], level: 0, isFinally: Boolean(task.finally) };
  });
  for (const node of nodes) for (const parent of node.parents) nodes[parent].children.push(node);
  let levels = 0;
  for (const isFinally of [false, true]) {
    const [first, ready] = [levels, nodes.filter((node) => !node.waits && node.isFinally === isFinally)];
    for (const node of ready) {
      node.level = Math.max(node.level, first);
      levels = Math.max(levels, node.level + 1);
      for (const child of node.children) {
        child.level = Math.max(child.level, node.level + 1);
        if (!--child.waits && child.isFinally === isFinally) ready.push(child);
      }
    }
  }
  return nodes;
}

/**
 * Returns `{ key, label, members, level, parents }` for each box; its members are positions in `tasks`.
 * Tasks share a box if their names differ only in trailing digits, and they have the same level, which keeps the
 * boxes free of cycles. `isApart` gets the name of a task and the key of its fold.
 */
export function fold(tasks, isApart) {
  const [nodes, short, boxes] = [levelsOf(tasks), shortener(tasks.map(({ name }) => name)), new Map()];
  const boxOf = tasks.map(({ name }, at) => {
    const { level } = nodes[at];
    const shared = `${stemOf(name)} ${level}`;
    const key = tasks.length < FOLDED_FROM || isApart(name, shared) ? name : shared;
    if (!boxes.has(key)) boxes.set(key, { key, label: short(name), members: [], level, parents: new Set() });
    boxes.get(key).members.push(at);
    return boxes.get(key);
  });
  for (const [at, box] of boxOf.entries()) for (const parent of nodes[at].parents) box.parents.add(boxOf[parent]);
  const firstNeeded = new Map();
  for (const box of boxes.values()) {
    if (box.members.length > 1) box.label = foldName(box.label);
    for (const parent of box.parents) firstNeeded.set(parent, Math.min(box.level, firstNeeded.get(parent) ?? Infinity));
  }
  // What needs nothing stands just before what needs it.
  for (const [box, level] of firstNeeded) if (!box.parents.size) box.level = level - 1;
  return [...boxes.values()];
}
