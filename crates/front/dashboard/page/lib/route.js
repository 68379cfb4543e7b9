// The address of a screen: `#/runs/812/log?task=main`. It selects what is shown, and never does anything.

import { Value } from "./value.js";

function read() {
  const [, path, query] = location.hash.match(/^#?([^?]*)\??(.*)$/s);
  const decode = (part) => new URLSearchParams(`=${part.replaceAll("+", "%2B")}`).get("");
  const parts = path.split("/").filter(Boolean).map(decode);
  return { parts, query: Object.fromEntries(new URLSearchParams(query)) };
}

export const route = new Value(read());
addEventListener("hashchange", () => route.set(read()));

/** A path of escaped parts, with those parameters that have a value. */
export function path(parts, query = {}) {
  const pairs = Object.entries(query).flatMap(([name, values]) =>
    [values].flat().flatMap((value) => (value || value === 0 ? [[name, value]] : [])),
  );
  const search = pairs.length ? `?${new URLSearchParams(pairs)}` : "";
  return `/${parts.map(encodeURIComponent).join("/")}${search}`;
}

export const link = (parts, query) => `#${path(parts, query)}`;

/** This screen with other parameters. */
export const linkWith = (changes) => link(route.value.parts, { ...route.value.query, ...changes });

export function go(parts, query) {
  location.hash = link(parts, query);
}

/** Changes parameters without a new entry in the browser's history. */
export function setQuery(changes) {
  history.replaceState(null, "", linkWith(changes));
  route.set(read());
}
