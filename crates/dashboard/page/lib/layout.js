// Where the tasks of a graph are drawn, and where its times are.

/** Puts each task into the column after its last parent, near its parents. Returns `{ task, column, row, parents }`. */
export function layers(tasks) {
  const nodes = new Map(tasks.map((task) => [task.name, { task, column: 0, row: 0, children: [] }]));
  for (const node of nodes.values()) {
    const names = new Set([...node.task.needs, ...(node.task.element_wise ?? [])]);
    node.parents = [...names].map((name) => nodes.get(name)).filter(Boolean);
    node.waits = node.parents.length;
    for (const parent of node.parents) parent.children.push(node);
  }
  const columns = [];
  for (const isFinally of [false, true]) {
    const first = columns.length;
    const ready = [...nodes.values()].filter((node) => !node.waits && node.task.finally === isFinally);
    for (const node of ready) {
      node.column = Math.max(node.column, first);
      columns[node.column] ??= [];
      columns[node.column].push(node);
      for (const child of node.children) {
        child.column = Math.max(child.column, node.column + 1);
        if (!--child.waits && child.task.finally === isFinally) ready.push(child);
      }
    }
  }
  for (const column of columns) {
    for (const node of column) {
      node.wish = node.parents.reduce((sum, parent) => sum + parent.row, 0) / (node.parents.length || 1);
    }
    for (const [row, node] of column.sort((a, b) => a.wish - b.wish).entries()) node.row = row;
  }
  return [...nodes.values()];
}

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
