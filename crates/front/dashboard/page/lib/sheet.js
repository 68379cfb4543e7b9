// The elements of a sweep as a table: a column for each field of their items and of their results.

export const numeric = (text) => (text?.trim() && Number.isFinite(Number(text)) ? Number(text) : undefined);

/** A fraction with at most five digits that count, and anything else as it is. */
export function rounded(text) {
  const value = numeric(text);
  if (value === undefined || !text.includes(".") || text.length <= 7) return text;
  return String(Math.abs(value) >= 1e5 && Math.abs(value) < 1e15 ? Math.round(value) : Number(value.toPrecision(5)));
}

/** The columns of a table of results, each with a text or `undefined` for each row. The first has the indices. */
export function columnsOf({ columns, rows }) {
  const withValues = (column, at) => ({ ...column, values: rows.map(({ values }) => values[at] ?? undefined) });
  return [
    { name: "element", numeric: true, values: rows.map(({ index }) => String(index)) },
    ...columns.map(withValues),
  ];
}
