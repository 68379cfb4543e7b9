// The output of a run as lines, read while it is written.

import { mayPass } from "./api.js";
import { events } from "./stream.js";
import { hasControls, restyle, split } from "./terminal.js";
import { isVisible, pause, Value } from "./value.js";

/** What a tab keeps. Beyond it, the earliest quarter is dropped. */
const [LINES_MAX, CHARACTERS_MAX] = [4_000_000, 400_000_000];
/** A longer line goes on in the next. */
const LINE_MAX = 4000;
/** Tabs that may hold a connection for following. The others ask every second. */
const SLOTS = ["log 1", "log 2", "log 3"];
const RETRY_MS = 1000;
/** How far the cursor can go up, in lines of all streams. */
const UP_MAX = 500;
/** What a stretch of color counts as, in characters. */
const LOOK_CHARACTERS = 40;

export class Lines {
  /** `loading`, `following`, `cut`, `complete`, or the error that has ended it. */
  state = new Value("loading");
  version = new Value(0);
  dropped = 0;
  /** Whether the node has put a note among them, such as that output is missing. */
  hasMarks = false;
  #lastId;

  constructor() {
    this.#clear();
  }

  #clear() {
    Object.assign(this, { texts: [], times: [], sources: [], characters: 0, dropped: 0, hasMarks: false });
    this.streams = new Map();
    /** The stretches of color, by the number of their line in the whole output. */
    this.looks = new Map();
    /** Where a line that was too long goes on, both by their numbers in the whole output. */
    this.continuations = new Map();
    /** The first line that has changed since a reader has set this. */
    this.changedFrom = 0;
  }

  /** The stretches of a line that have a look, each as `{ from, to, classes }`. */
  looksOf(line) {
    return this.looks.get(this.dropped + line) ?? [];
  }

  /** The first match of an expression that begins in a line, as `{ from, to }`. It may end in the line's continuation. */
  find(line, expression) {
    const text = this.texts[line];
    const next = text.length < LINE_MAX ? undefined : this.continuations.get(this.dropped + line);
    const match = expression.exec(next === undefined ? text : text + this.texts[next - this.dropped]);
    if (!match || (next !== undefined && match.index >= text.length)) return undefined;
    return { from: match.index, to: Math.min(text.length, match.index + match[0].length) };
  }

  add({ task, index, attempt, stream, at, data, encoding }) {
    const key = `${task} ${index} ${attempt} ${stream}`;
    if (!this.streams.has(key)) this.streams.set(key, { task, index, attempt, stream, open: -1, below: 0, rest: "" });
    const source = this.streams.get(key);
    // A character may be split between two chunks.
    if (encoding === "base64") source.decoder ??= new TextDecoder();
    const bytes = () =>
      encoding === "base64"
        ? Uint8Array.from(atob(data), (byte) => byte.charCodeAt(0))
        : new TextEncoder().encode(data);
    let text = source.decoder ? source.decoder.decode(bytes(), { stream: true }) : data;
    if (stream === "mark") this.hasMarks = true;
    if (stream === "mark" && !text.endsWith("\n")) text += "\n";
    const time = Date.parse(at);
    if (source.rest || hasControls(text)) {
      const { pieces, rest } = split(source.rest + text);
      for (const [position, piece] of pieces.entries()) {
        if (position % 2) this.#obey(source, piece, time);
        else if (piece) this.#append(source, piece, time);
      }
      source.rest = rest;
    } else {
      for (const [position, piece] of text.split("\n").entries()) {
        if (position) this.#endLine(source, time);
        if (piece) this.#append(source, piece, time);
      }
    }
    if (this.texts.length > LINES_MAX || this.characters > CHARACTERS_MAX) this.#dropEarliest();
  }

  #obey(source, sequence, time) {
    const [kind, parameters] = [sequence.at(-1), sequence.slice(2, -1)];
    if (kind === "\n") this.#endLine(source, time);
    else if (kind === "\r" || (kind === "G" && parameters <= 1)) source.isAtStart = true;
    else if (kind === "\b") this.#shorten(source.open, this.texts[source.open]?.length - sequence.length);
    else if (kind === "K" && (source.isAtStart || parameters > 0)) this.#shorten(source.open, 0);
    else if (kind === "A") this.#goUp(source, Number(parameters) || 1);
    else if (kind === "m") {
      source.look = restyle(source.look, parameters);
      source.classes = Object.values(source.look).filter(Boolean).join(" ");
    }
  }

  /** The next line of a stream in this direction, or -1. */
  #neighbor(source, line, step) {
    const least = Math.max(0, this.texts.length - UP_MAX);
    for (let at = line + step; at >= least && at < this.texts.length; at += step)
      if (this.sources[at] === source) return at;
    return -1;
  }

  #goUp(source, lines) {
    for (let left = lines; left > 0; left--) {
      const above = this.#neighbor(source, source.open < 0 ? this.texts.length : source.open, -1);
      if (above < 0) return;
      Object.assign(source, { open: above, below: source.below + 1, isAtStart: true });
    }
  }

  #endLine(source, time) {
    if (source.open < 0) this.#append(source, "", time);
    source.open = source.below ? this.#neighbor(source, source.open, 1) : -1;
    source.below = source.open < 0 ? 0 : source.below - 1;
    source.isAtStart = true;
  }

  #shorten(line, length) {
    if (line < 0) return;
    const [kept, looks] = [this.texts[line].slice(0, Math.max(0, length)), this.looksOf(line)];
    this.characters -= this.texts[line].length - kept.length;
    this.texts[line] = kept;
    for (; looks.at(-1)?.from >= kept.length; looks.pop()) this.characters -= LOOK_CHARACTERS;
    if (looks.length) looks.at(-1).to = Math.min(looks.at(-1).to, kept.length);
    this.changedFrom = Math.min(this.changedFrom, line);
  }

  /** What is written at the start of a line replaces all of it. */
  #append(source, text, time) {
    if (source.isAtStart) this.#shorten(source.open, 0);
    source.isAtStart = false;
    let rest = text;
    do {
      if (source.open < 0 || this.texts[source.open].length >= LINE_MAX) {
        source.continued = source.open < 0 ? undefined : this.dropped + source.open;
        if (source.open >= 0) this.continuations.set(source.continued, this.dropped + this.texts.length);
        source.open = this.texts.push("") - 1;
        this.times.push(time);
        this.sources.push(source);
      }
      const [line, from] = [source.open, this.texts[source.open].length];
      const piece = rest.slice(0, LINE_MAX - from);
      this.texts[line] += piece;
      this.characters += piece.length;
      if (source.classes && piece) {
        this.looks.set(this.dropped + line, this.looksOf(line));
        this.looksOf(line).push({ from, to: from + piece.length, classes: source.classes });
        this.characters += LOOK_CHARACTERS;
      }
      // A match may begin in the line that this one continues.
      const changed = source.continued >= this.dropped ? Math.min(line, source.continued - this.dropped) : line;
      if (changed < this.changedFrom) this.changedFrom = changed;
      rest = rest.slice(piece.length);
    } while (rest);
  }

  #dropEarliest() {
    const count = Math.ceil(this.texts.length / 4);
    for (const text of this.texts.splice(0, count)) this.characters -= text.length;
    this.times.splice(0, count);
    this.sources.splice(0, count);
    for (const source of this.streams.values()) source.open -= count;
    this.dropped += count;
    for (const [line, looks] of this.looks) {
      if (line < this.dropped && this.looks.delete(line)) this.characters -= looks.length * LOOK_CHARACTERS;
    }
    for (const line of this.continuations.keys()) if (line < this.dropped) this.continuations.delete(line);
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
        this.add(data);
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

/** What finds a text in any case, or a regular expression. */
export const expressionOf = (text, isExpression) =>
  new RegExp(isExpression ? text : text.replace(/[^\w\s]/g, "\\$&"), "i");
