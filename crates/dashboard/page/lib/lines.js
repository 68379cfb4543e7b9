// The output of a run as lines, read while it is written.

import { mayPass } from "./api.js";
import { events } from "./stream.js";
import { isVisible, pause, Value } from "./value.js";

/** What a tab keeps. Beyond it, the earliest quarter is dropped. */
const [LINES_MAX, CHARACTERS_MAX] = [4_000_000, 400_000_000];
/** A longer line goes on in the next. */
const LINE_MAX = 4000;
/** Tabs that may hold a connection for following. The others ask every second. */
const SLOTS = ["log 1", "log 2", "log 3"];
const RETRY_MS = 1000;

export class Lines {
  /** `loading`, `following`, `cut`, `complete`, or the error that has ended it. */
  state = new Value("loading");
  version = new Value(0);
  dropped = 0;
  #lastId;

  constructor() {
    this.#clear();
  }

  #clear() {
    Object.assign(this, { texts: [], times: [], sources: [], characters: 0, dropped: 0 });
    this.streams = new Map();
    /** The first line that has changed since a reader has set this. */
    this.changedFrom = 0;
  }

  #add({ task, index, attempt, stream, at, data, encoding }) {
    const key = `${task} ${index} ${attempt} ${stream}`;
    if (!this.streams.has(key)) this.streams.set(key, { task, index, attempt, stream, open: -1 });
    const source = this.streams.get(key);
    // A character may be split between two chunks.
    if (encoding === "base64") source.decoder ??= new TextDecoder();
    const bytes = () =>
      encoding === "base64"
        ? Uint8Array.from(atob(data), (byte) => byte.charCodeAt(0))
        : new TextEncoder().encode(data);
    let text = source.decoder ? source.decoder.decode(bytes(), { stream: true }) : data;
    if (stream === "mark" && !text.endsWith("\n")) text += "\n";
    this.characters += text.length;
    const [pieces, time] = [text.split("\n"), Date.parse(at)];
    for (const [position, piece] of pieces.entries()) {
      const isWhole = position < pieces.length - 1;
      if (piece || isWhole) this.#append(source, piece, time);
      if (isWhole) source.open = -1;
    }
    if (this.texts.length > LINES_MAX || this.characters > CHARACTERS_MAX) this.#dropEarliest();
  }

  #append(source, text, time) {
    let rest = text;
    if (source.open >= 0) {
      const room = LINE_MAX - this.texts[source.open].length;
      this.texts[source.open] += rest.slice(0, room);
      this.changedFrom = Math.min(this.changedFrom, source.open);
      rest = rest.slice(room);
      if (!rest) return;
    }
    do {
      source.open = this.texts.push(rest.slice(0, LINE_MAX)) - 1;
      this.times.push(time);
      this.sources.push(source);
      rest = rest.slice(LINE_MAX);
    } while (rest);
  }

  #dropEarliest() {
    const count = Math.ceil(this.texts.length / 4);
    for (const text of this.texts.splice(0, count)) this.characters -= text.length + 1;
    this.times.splice(0, count);
    this.sources.splice(0, count);
    for (const source of this.streams.values()) source.open -= count;
    this.dropped += count;
    this.changedFrom = 0;
  }

  /** Reads until the output is complete, or `signal` is aborted. */
  async read(run, query, signal) {
    while (!signal.aborted) {
      const begun = performance.now();
      try {
        if (await withSlot((follow) => this.#readOnce(run, { ...query, follow }, signal))) {
          return this.state.set("complete");
        }
      } catch (error) {
        if (!mayPass(error)) return this.state.set(error);
        this.state.set("cut");
      }
      await pause(this.#lastId ? RETRY_MS : Math.min(RETRY_MS + performance.now() - begun, 5000));
    }
  }

  /** Returns whether it has followed the output to its end. */
  async #readOnce(run, query, signal) {
    // Output of very many attempts has no ids, and is read again from its beginning.
    let isAgain = !this.#lastId;
    const options = { signal, lastId: this.#lastId };
    if (this.state.value === "loading") this.state.set("following");
    for await (const arrived of events(["runs", run, "output"], query, options)) {
      if (isAgain) this.#clear();
      isAgain = false;
      for (const { event, data, id } of arrived) {
        if (event !== "output") continue;
        this.#add(data);
        this.#lastId = id;
      }
      this.state.set("following");
      this.version.set(this.version.value + 1);
      if (arrived.at(-1)?.event === "end") return query.follow;
    }
    throw new Error("the output was cut off");
  }
}

async function withSlot(read, slots = isVisible.value ? SLOTS : []) {
  if (!slots.length) return read(false);
  return navigator.locks.request(slots[0], { ifAvailable: true }, (lock) =>
    lock ? read(true) : withSlot(read, slots.slice(1)),
  );
}

/** A test for lines: by text in any case, or by a regular expression. */
export function matcher(text, isExpression) {
  const expression = new RegExp(isExpression ? text : text.replace(/[^\w\s]/g, "\\$&"), "i");
  return (line) => expression.test(line);
}
