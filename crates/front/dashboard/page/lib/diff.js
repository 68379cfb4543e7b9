// Jobs as lines of YAML, and the difference between two.

/** Pairs of lines that are compared. Beyond it, all between the first and the last difference counts as changed. */
const PAIRS_MAX = 4_000_000;
const [WHOLE_LINES_MAX, CONTEXT] = [300, 12];

const isObject = (value) => value !== null && typeof value === "object";
const isEmpty = (value) => value === null || (isObject(value) && !Object.keys(value).length);
const isFlat = (value) => !isObject(value) || (Array.isArray(value) && !value.some(isObject));

function scalar(value) {
  if (Array.isArray(value)) return `[${value.map(scalar).join(", ")}]`;
  const isPlain = /^[a-z_/][\w./-]*$/i.test(value) && !/^(true|false|null)$/i.test(value);
  return isPlain ? value : JSON.stringify(value);
}

/** Leaves out what is empty, and the hashes of uploads, which tell a person nothing. */
export function yaml(value) {
  if (Array.isArray(value)) {
    return value.flatMap((item) => yaml(item).map((line, at) => (at ? "  " : "- ") + line));
  }
  if (!isObject(value)) return [scalar(value)];
  const rank = ([name]) => ({ name: -1, tasks: 1, finally: 2 })[name] ?? 0;
  const fields = Object.entries(value).sort((a, b) => rank(a) - rank(b));
  return fields.flatMap(([name, field]) => {
    if (isEmpty(field) || (["tree", "attributes"].includes(name) && "tree" in value && "path" in value)) return [];
    if (isFlat(field)) return [`${name}: ${scalar(field)}`];
    const lines = yaml(field);
    return lines.length ? [`${name}:`, ...lines.map((line) => `  ${line}`)] : [];
  });
}

export const isChanged = (line) => line[0] !== " ";

/** The lines of both, each behind `-`, `+` or a space. Of a long text, only those near a change. */
export function diff(before, after, wholeLinesMax = WHOLE_LINES_MAX) {
  const lines = allLines(before, after);
  if (lines.length <= wholeLinesMax || !lines.some(isChanged)) return lines;
  const near = lines.map((_, at) => lines.slice(Math.max(0, at - CONTEXT), at + CONTEXT + 1).some(isChanged));
  return lines.flatMap((line, at) => (near[at] ? [line] : at === 0 || near[at - 1] ? [" …"] : []));
}

function allLines(before, after) {
  let [head, tail] = [0, 0];
  const shorter = Math.min(before.length, after.length);
  while (head < shorter && before[head] === after[head]) head++;
  while (head + tail < shorter && before.at(-1 - tail) === after.at(-1 - tail)) tail++;
  const [old, now] = [before, after].map((lines) => lines.slice(head, lines.length - tail));
  const same = (lines) => lines.map((line) => ` ${line}`);
  return [...same(after.slice(0, head)), ...compare(old, now), ...same(after.slice(after.length - tail))];
}

/** By their longest common subsequence. */
function compare(old, now) {
  if (old.length * now.length > PAIRS_MAX) {
    return [...old.map((line) => `-${line}`), ...now.map((line) => `+${line}`)];
  }
  const common = Array.from({ length: old.length + 1 }, () => new Uint32Array(now.length + 1));
  for (let a = old.length - 1; a >= 0; a--) {
    for (let b = now.length - 1; b >= 0; b--) {
      common[a][b] = old[a] === now[b] ? common[a + 1][b + 1] + 1 : Math.max(common[a + 1][b], common[a][b + 1]);
    }
  }
  const lines = [];
  for (let [a, b] = [0, 0]; a < old.length || b < now.length;) {
    if (old[a] === now[b]) {
      lines.push(` ${old[a++]}`);
      b++;
    } else if (a < old.length && (b === now.length || common[a + 1][b] >= common[a][b + 1])) {
      lines.push(`-${old[a++]}`);
    } else {
      lines.push(`+${now[b++]}`);
    }
  }
  return lines;
}
