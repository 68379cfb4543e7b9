// The elements of a sweep as a table: a column for each field of their items and of their results.

import { fieldsOf } from "./items.js";

/** Of items, and as many of results. */
const FIELDS_MAX = 16;

export const numeric = (text) => (text?.trim() && Number.isFinite(Number(text)) ? Number(text) : undefined);

/** A fraction with at most five digits that count, and anything else as it is. */
export function rounded(text) {
  const value = numeric(text);
  if (value === undefined || !text.includes(".") || text.length <= 7) return text;
  return String(Math.abs(value) >= 1e5 && Math.abs(value) < 1e15 ? Math.round(value) : Number(value.toPrecision(5)));
}

/** Returns `{ name, kind, values, isNumeric }` for each column, with a text or `undefined` for each element. */
export function columnsOf(elements) {
  const columns = new Map([
    ["index", { name: "index", kind: "index", values: elements.map(({ index }) => String(index)) }],
  ]);
  for (const kind of ["item", "result"]) {
    const own = new Map();
    for (const [at, element] of elements.entries()) {
      for (const [name, value] of fieldsOf(element[kind]) ?? (element[kind] ? [[kind, element[kind]]] : [])) {
        if (!own.has(name) && own.size < FIELDS_MAX)
          own.set(
            name,
            Array.from(elements, () => undefined),
          );
        if (own.has(name)) own.get(name)[at] = value;
      }
    }
    for (const [field, values] of own) {
      const name = columns.has(field) ? `${kind}.${field}` : field;
      columns.set(name, { name, kind, values });
    }
  }
  const isNumeric = (values) =>
    values.every(
      (text) => [undefined, "null", "NaN", "Infinity", "-Infinity"].includes(text) || numeric(text) !== undefined,
    );
  return [...columns.values()].map((column) => ({ ...column, isNumeric: isNumeric(column.values) }));
}

/** The positions of the elements in the order of a column. Those without a value are last, in either direction. */
export function sorted({ values, isNumeric }, isReversed) {
  const keys = isNumeric ? values.map(numeric) : values;
  const compare = isNumeric ? (one, other) => one - other : new Intl.Collator("en", { numeric: true }).compare;
  const [positions, sign] = [[...keys.keys()], isReversed ? -1 : 1];
  const known = positions
    .filter((at) => keys[at] !== undefined)
    .sort((one, other) => sign * compare(keys[one], keys[other]));
  return [...known, ...positions.filter((at) => keys[at] === undefined)];
}
