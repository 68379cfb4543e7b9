// Items of elements, which may be JSON objects.

import { printable } from "./format.js";

/** JSON lacks `NaN` and `Infinity`, and Python writes them anyway. */
const quoteNonNumbers = (text) =>
  text.replace(/"(?:[^"\\]|\\.)*"|(NaN|-?Infinity)/g, (found, word) => (word ? `"${word}"` : found));

/** Keeps the digits of a number, of which a float may lose some. */
const asWritten = (_, value, context) => (typeof value === "number" && context ? JSON.rawJSON(context.source) : value);

/** Its fields as texts, or `undefined` if it has none. */
function fieldsOf(text) {
  try {
    const field = ([name, value]) => [name, typeof value === "string" ? value : JSON.stringify(value)];
    return text?.startsWith("{") ? Object.entries(JSON.parse(quoteNonNumbers(text), asWritten)).map(field) : undefined;
  } catch {
    // It only begins like JSON.
    return undefined;
  }
}

/** `lr=0.1 seed=3` for an item with fields, and any other as it is, cut off after `most` characters. */
export function describe(item, most = 200) {
  const text =
    fieldsOf(item)
      ?.map((field) => field.join("="))
      .join(" ") ?? item;
  return printable(text.length > most ? `${text.slice(0, most)}…` : text);
}
