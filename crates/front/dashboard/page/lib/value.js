// Values that components can watch.

import { useLayoutEffect, useState } from "../vendor/preact.js";

export class Value {
  #listeners = new Set();

  constructor(value) {
    this.value = value;
  }

  set(value) {
    if (value === this.value) return;
    this.value = value;
    for (const listener of [...this.#listeners]) listener(value);
  }

  /** Returns the function that ends it. */
  watch(listener) {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }
}

export function useValue(source) {
  const [, show] = useState(source.value);
  useLayoutEffect(() => {
    show(source.value);
    return source.watch(show);
  }, [source]);
  return source.value;
}

/** The time, to the second. It stands still while nobody looks. */
export const now = new Value(Date.now());
setInterval(() => document.hidden || now.set(Date.now()), 1000);

export const isVisible = new Value(!document.hidden);
document.addEventListener("visibilitychange", () => isVisible.set(!document.hidden));

/** Waits for a time, or until the tab is shown or the network is back. */
export function pause(ms) {
  return new Promise((resolve) => {
    const end = () => {
      clearTimeout(timer);
      unwatch();
      removeEventListener("online", end);
      resolve();
    };
    const timer = setTimeout(end, ms);
    const unwatch = isVisible.watch((visible) => visible && end());
    addEventListener("online", end);
  });
}
