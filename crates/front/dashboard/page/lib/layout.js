// Where the boxes of a graph and its edges are drawn: in layers, as by Sugiyama.
//
// An edge bends only in the gaps between layers. To pass a layer it takes a lane, which is placed there like a box, and
// which it shares with the other edges from the same box, or with those to the same box if they are more.

/** With more boxes, edges take the direct way. */
const ROUTED_MAX = 200;
const [MARGIN, BOX_GAP, LANE_GAP, ARROW] = [14, 16, 11, 7];
const [LAYER_GAP_MIN, LAYER_GAP_MAX] = [28, 90];
const [ORDERINGS, ALIGNMENTS] = [5, 6];

const mean = (nodes, otherwise) =>
  nodes.length ? nodes.reduce((sum, { at }) => sum + at, 0) / nodes.length : otherwise;
const most = (values) => values.reduce((one, other) => Math.max(one, other), 0);

/** How far the middles of two neighbors in a layer have to be apart. */
const distance = (one, other) => (one.size + other.size) / 2 + (one.box && other.box ? BOX_GAP : LANE_GAP);

/** Returns the layers of boxes and lanes, the node of each box, and a function for the nodes along an edge. */
function inLayers(boxes, sizeOf) {
  const layers = Array.from({ length: most(boxes.map(({ level }) => level)) + 1 }, () => []);
  const add = (level, size, box) => {
    layers[level].push({ level, size, box, at: 0, before: [], after: [], lanes: [], leaving: 0, arriving: 0 });
    return layers[level].at(-1);
  };
  const nodes = new Map(boxes.map((box) => [box, add(box.level, sizeOf(box), box)]));
  const edges = boxes.flatMap((box) => [...box.parents].map((parent) => [nodes.get(parent), nodes.get(box)]));
  for (const [from, to] of edges.filter(([from, to]) => to.level > from.level + 1)) {
    from.leaving++;
    to.arriving++;
  }
  const route = (from, to) => {
    const { lanes } = to.arriving > from.leaving ? to : from;
    const passed = Array.from({ length: boxes.length <= ROUTED_MAX ? to.level - from.level - 1 : 0 }, (_, at) => {
      const level = from.level + 1 + at;
      lanes[level] ??= add(level, 0);
      return lanes[level];
    });
    return [from, ...passed, to];
  };
  for (const along of edges.map(([from, to]) => route(from, to))) {
    for (const [at, to] of along.slice(1).entries()) {
      if (along.length > 2 && to.before.includes(along[at])) continue;
      along[at].after.push(to);
      to.before.push(along[at]);
    }
  }
  return { layers, nodes, route };
}

/** Puts each node as near to its wish as their order and sizes allow: neighbors that would overlap move together. */
function place(layer) {
  const blocks = [];
  let offset = 0;
  for (const [position, node] of layer.entries()) {
    const previous = layer[position - 1];
    if (previous) offset += distance(previous, node);
    node.offset = offset;
    const weight = node.box ? 1 : 2;
    const block = { first: position, weight, sum: weight * (node.wish - offset) };
    while (blocks.length && blocks.at(-1).sum / blocks.at(-1).weight > block.sum / block.weight) {
      const { first, weight, sum } = blocks.pop();
      Object.assign(block, { first, weight: block.weight + weight, sum: block.sum + sum });
    }
    blocks.push(block);
  }
  for (const [position, { first, weight, sum }] of blocks.entries()) {
    for (const node of layer.slice(first, blocks[position + 1]?.first)) node.at = sum / weight + node.offset;
  }
}

/** Lines a node up with its one neighbor on a side, where it has the room: along lanes, and along chains of boxes. */
function straighten(layer, [side, other]) {
  // A node that moves may make room for the one before it.
  for (const [position, node] of [...layer.entries(), ...[...layer.entries()].reverse()]) {
    const [near, ...more] = node.box ? node[side] : node[side].filter(({ box }) => !box || side === "before");
    if (!near || more.length || (node.box && (side === "after" || near[other].length > 1))) continue;
    const [previous, next] = [layer[position - 1], layer[position + 1]];
    const hasRoom = (one, at, sign) => !one || sign * (at - one.at) >= distance(one, node) - 0.01;
    if (hasRoom(previous, near.at, 1) && hasRoom(next, near.at, -1)) node.at = near.at;
  }
}

function arrange(layers) {
  for (let round = 0; round < ORDERINGS + ALIGNMENTS; round++) {
    const [isBack, isOrdering] = [round % 2 === 1, round < ORDERINGS];
    for (const layer of isBack ? layers.toReversed() : layers) {
      for (const node of layer) {
        const near = isOrdering ? node[isBack ? "after" : "before"] : [...node.before, ...node.after];
        node.wish = mean(near, node.at);
      }
      if (isOrdering) layer.sort((one, other) => one.wish - other.wish);
      place(layer);
    }
  }
  for (const layer of layers) straighten(layer, ["before", "after"]);
  for (const layer of layers.toReversed()) straighten(layer, ["after", "before"]);
  const all = layers.flat();
  const least = all.reduce((least, { at, size }) => Math.min(least, at - size / 2), Infinity);
  for (const node of all) node.at = Math.round(node.at - least + MARGIN);
  return most(all.map(({ at, size }) => at + size / 2)) + MARGIN;
}

/**
 * Lays out boxes that have a `level`, `parents`, a `width` and a `height`, downwards or from left to right.
 * Returns the size of it all, the rectangle of each box, paths for edges and arrows, and the path of one edge.
 */
export function layout(boxes, isDown) {
  const [along, across] = isDown ? ["height", "width"] : ["width", "height"];
  const { layers, nodes, route } = inLayers(boxes, (box) => box[across]);
  const breadth = arrange(layers);
  let end = 0;
  const spans = layers.map((layer, level) => {
    const reach = most(layer.flatMap((node) => node.before.map(({ at }) => Math.abs(at - node.at))));
    const start =
      end + (level ? Math.round(Math.min(LAYER_GAP_MAX, LAYER_GAP_MIN * (isDown ? 1 : 1.4) + reach / 25)) : MARGIN);
    end = start + most(layer.map(({ box }) => box?.[along] ?? 0));
    return [start, end];
  });
  const point = (on, at) => (isDown ? `${at} ${on}` : `${on} ${at}`);
  const piece = (from, to) => {
    const [[, begin], [start, stop]] = [spans[from.level], spans[to.level]];
    const finish = to.box ? start - ARROW : start;
    const middle = (begin + finish) / 2;
    const bend = `M${point(begin, from.at)}C${point(middle, from.at)} ${point(middle, to.at)} ${point(finish, to.at)}`;
    return to.box ? bend : `${bend}L${point(stop, to.at)}`;
  };
  const arrow = ({ level, at }) => {
    const [tip] = spans[level];
    return `M${point(tip, at)}L${point(tip - ARROW, at - 4)}L${point(tip - ARROW, at + 4)}Z`;
  };
  const edge = (along) =>
    along
      .slice(1)
      .map((to, at) => piece(along[at], to))
      .join("");
  const rectangle = ({ level, at, size }) => {
    const [start, stop] = spans[level];
    const [x, y] = isDown ? [at - size / 2, start] : [start, at - size / 2];
    return { x, y, [along]: stop - start, [across]: size };
  };
  const all = layers.flat();
  return {
    [along]: end + MARGIN,
    [across]: breadth,
    places: new Map([...nodes].map(([box, node]) => [box, rectangle(node)])),
    edges: all.flatMap((node) => node.before.map((from) => piece(from, node))).join(""),
    arrows: all.flatMap((node) => (node.box && node.before.length ? arrow(node) : [])).join(""),
    edge: (from, to) => edge(route(nodes.get(from), nodes.get(to))),
  };
}
