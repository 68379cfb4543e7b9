// Keeps what a screen shows up to date.

import { useLayoutEffect, useState } from "../vendor/preact.js";
import { changes, mayPass } from "./api.js";
import { isVisible } from "./value.js";

/** The pause between loads: short for a burst of changes, and longer if they go on. */
const [BURST, BURST_PAUSE_MS, PAUSE_MS, RETRY_MS] = [10, 30, 500, 2000];

/**
 * Calls `load` now and after each change, and returns `{ data, error }`.
 * `keys` say what is loaded. `isFinal` tells data that cannot change; `everyMs`, which may be a function of the
 * data, is for data that changes unannounced. With `ignoresChanges`, only that repeats the load.
 */
export function useLive(load, keys, { isFinal, everyMs, ignoresChanges } = {}) {
  const key = JSON.stringify(keys);
  const [state, setState] = useState({});
  useLayoutEffect(() => {
    let [isBusy, isStale, isOver, streak, endedAt, data] = [false, false, false, 0, 0, undefined];
    let timer;
    const later = (ms) => {
      clearTimeout(timer);
      if (ms) timer = setTimeout(refresh, ms);
    };
    async function refresh() {
      isStale = true;
      if (isBusy || isOver || (!isVisible.value && data !== undefined)) return;
      [isBusy, isStale] = [true, false];
      const begun = performance.now();
      streak = begun - endedAt < 1000 ? streak + 1 : 0;
      let error;
      try {
        data = await load();
      } catch (thrown) {
        error = thrown;
      }
      if (isOver) return;
      setState({ key, data, error });
      isOver = !error && Boolean(isFinal?.(data));
      later(error ? mayPass(error) && RETRY_MS : typeof everyMs === "function" ? everyMs(data) : everyMs);
      // What is expensive for the node is asked for less often.
      const rest = streak < BURST ? BURST_PAUSE_MS : Math.max(PAUSE_MS, 3 * (performance.now() - begun));
      await new Promise((resolve) => setTimeout(resolve, rest));
      [isBusy, endedAt] = [false, performance.now()];
      if (isStale) refresh();
    }
    const ends = [changes.watch(() => ignoresChanges || refresh()), isVisible.watch(() => isStale && refresh())];
    refresh();
    return () => {
      isOver = true;
      later();
      for (const end of ends) end();
    };
  }, [key]);
  return state.key === key ? state : {};
}

/** A value once it has stopped changing, for asking while somebody types. */
export function useSettled(value) {
  const [settled, setSettled] = useState(value);
  useLayoutEffect(() => {
    const timer = setTimeout(() => setSettled(value), 150);
    return () => clearTimeout(timer);
  }, [value]);
  return settled;
}
