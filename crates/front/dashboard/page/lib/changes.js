// Learns that something has changed. A browser has six connections to a host, so one tab reads the stream and tells
// the others. The stream does not say what has changed, so nothing can be missed: screens ask again.

import { noteChange } from "./api.js";
import { login } from "./login.js";
import { events } from "./stream.js";
import { isVisible, pause, Value } from "./value.js";

const RETRY_MS = 1000;
const tabs = new BroadcastChannel("changes");

export const isConnected = new Value(true);

function receive(connected) {
  isConnected.set(connected);
  if (connected) noteChange();
}
tabs.onmessage = ({ data }) => receive(data);

async function read(signal) {
  const tell = (connected) => {
    receive(connected);
    tabs.postMessage(connected);
  };
  while (!signal.aborted) {
    try {
      for await (const arrived of events(["changes"], {}, { signal })) if (arrived.length) tell(true);
    } catch {
      // Whatever has ended the stream, the remedy is the same.
    }
    if (signal.aborted) return;
    tell(false);
    await pause(RETRY_MS);
  }
}

let turn;

/** Waits for the stream. A tab that is shown takes it over, since the timers of hidden ones are slowed down. */
function queue(steal) {
  turn?.abort();
  if (!login.value) return;
  const own = new AbortController();
  turn = own;
  navigator.locks
    .request("changes", steal ? { steal } : { signal: own.signal }, () => read(own.signal))
    .catch(() => own.signal.aborted || queue(false));
}

login.watch(() => queue(isVisible.value));
isVisible.watch((visible) => visible && queue(true));
queue(isVisible.value);
