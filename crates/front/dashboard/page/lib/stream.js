// Server-Sent Events by `fetch`, since `EventSource` cannot send a token.

import { Problem, request } from "./api.js";

/** The node sends something every 15 s, so a connection that is silent for longer is dead. */
const SILENCE_MAX_MS = 35_000;

/** Yields the events that have arrived together, each as `{ event, data, id }`. */
export async function* events(parts, query, { signal, lastId }) {
  const silence = new AbortController();
  let heard = Date.now();
  // By the wall clock, which goes on while the machine sleeps.
  const watchdog = setInterval(() => Date.now() - heard > SILENCE_MAX_MS && silence.abort(), 1000);
  try {
    const response = await request(parts, query, {
      headers: { accept: "text/event-stream", ...(lastId && { "last-event-id": lastId }) },
      signal: AbortSignal.any([signal, silence.signal]),
    });
    const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
    let rest = "";
    for (let read = await reader.read(); !read.done; read = await reader.read()) {
      heard = Date.now();
      const blocks = (rest + read.value).split("\n\n");
      rest = blocks.pop();
      const arrived = blocks.map(parse).filter(({ event }) => event);
      yield arrived.filter(({ event }) => event !== "error");
      const problem = arrived.find(({ event }) => event === "error")?.data;
      if (problem) throw new Problem(problem.status, problem);
    }
  } finally {
    clearInterval(watchdog);
    silence.abort();
  }
}

function parse(block) {
  const event = {};
  for (const line of block.split("\n")) {
    const colon = line.indexOf(": ");
    if (colon > 0) event[line.slice(0, colon)] = line.slice(colon + 2);
  }
  return { ...event, data: event.data && JSON.parse(event.data) };
}
