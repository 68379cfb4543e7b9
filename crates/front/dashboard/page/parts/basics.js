// What every screen is made of.

import { Problem } from "../lib/api.js";
import * as format from "../lib/format.js";
import { link, linkWith, route, setQuery } from "../lib/route.js";
import { now, useValue } from "../lib/value.js";
import { html, useLayoutEffect, useRef } from "../vendor/preact.js";

const CODE_LINES_MAX = 5000;

export function Heading({ title, beside, children }) {
  useLayoutEffect(() => {
    document.title = `${title} · Windlass`;
  }, [title]);
  const heading = useRef();
  useLayoutEffect(() => {
    // The link that has led here is gone, and the keyboard would begin at the top again.
    if (document.activeElement === document.body) heading.current.focus({ preventScroll: true });
  }, []);
  return html`<header class="heading">
    <div><h1 ref=${heading} tabindex="-1">${title}</h1>${beside}</div>
    <div class="actions">${children}</div>
  </header>`;
}

export const Section = ({ title, children }) => html`<section><h2>${title}</h2>${children}</section>`;

/** The name of a task, which is broken between its words if it has to be. */
export const Name = ({ name }) => name.split(/(?<=[._/])/).map((part, at) => (at ? html`<wbr />${part}` : part));

export const Empty = ({ children }) => html`<p class="empty">${children}</p>`;

/** A text of the node, in which commands stand between backquotes. */
export const Message = ({ text }) =>
  format
    .printable(text)
    .split(/`([^`]*)`/)
    .map((part, at) => (at % 2 ? html`<code>${part}</code>` : part));

export const Warnings = ({ texts = [] }) =>
  texts.map((text) => html`<p class="notice"><${Message} text=${text} /></p>`);

export function Failure({ error }) {
  if (!error) return null;
  const isSilence = error instanceof TypeError || error.name === "TimeoutError";
  const faults = error.errors?.map(({ field, problem }) => `${field}: ${problem}`);
  const lines = faults?.length ? faults : [isSilence ? "The node does not answer." : error.message];
  return html`<div class="failure" role="alert">
    ${[...lines, error.hint].filter(Boolean).map((text) => html`<p><${Message} text=${text} /></p>`)}
  </div>`;
}

/** Shows what `useLive` has returned. Data stays while the node does not answer, which the page says elsewhere. */
export function Loaded({ live: { data, error }, children }) {
  const shown = data === undefined || error instanceof Problem ? error : undefined;
  if (data === undefined && !error) return html`<p class="loading" aria-busy="true">Loading…</p>`;
  return html`<${Failure} error=${shown} />${data !== undefined && children(data)}`;
}

export const State = ({ state, text = format.words(state) }) =>
  html`<span class="state" data-state=${state}>${text}</span>`;

/** The state of a node, with its reason below. */
export const NodeState = ({ state, reason }) =>
  html`<${State} state=${state} />${reason && html`<div><small><${Message} text=${reason} /></small></div>`}`;

/** The share of each state, and the numbers. Only where it is narrow does a line break within one of them. */
export const Counts = ({ counts, isNarrow }) => html`<span class="counts">
  <span class="bar" aria-hidden="true">
    ${format.inOrder(counts).map(([state, count]) => html`<i data-state=${state} style=${{ flexGrow: count }} />`)}
  </span>
  <small>${isNarrow ? countsInWords(counts).replaceAll("\u00a0", " ") : countsInWords(counts)}</small>
</span>`;

export const countsInWords = (counts) =>
  format
    .inOrder(counts)
    .map(([state, count]) => `${format.number(count)}\u00a0${format.words(state).replace(" ", "\u00a0")}`)
    .join(", ");

/** An instant, by its distance from now. */
export function Ago({ at }) {
  useValue(now);
  if (!at) return "–";
  const ms = Date.now() - Date.parse(at);
  const whole = Math.abs(ms) < 60_000 ? `${Math.round(Math.abs(ms) / 1000)} s` : format.duration(Math.abs(ms));
  return html`<time datetime=${at} title=${format.time(at)}>${ms > -500 ? `${whole} ago` : `in ${whole}`}</time>`;
}

export const Time = ({ at }) => (at ? html`<time datetime=${at} title=${at}>${format.time(at)}</time>` : "–");

/** How long something took, or has taken so far. */
export function Took({ from, to }) {
  useValue(now);
  return from ? format.duration((to ? Date.parse(to) : Date.now()) - Date.parse(from)) : "–";
}

/** The same for an attempt. It is unknown if nobody saw the end, as on a lost node. */
export function AttemptTook({ attempt }) {
  if (!attempt || (attempt.outcome && !attempt.ended_at)) return "–";
  return html`<${Took} from=${attempt.started_at} to=${attempt.ended_at} />`;
}

export const RunLink = ({ run }) => html`<a href=${link(["runs", run])}>${run}</a>`;
export const NodeLink = ({ name }) => html`<a href=${link(["nodes", name])}>${name}</a>`;

/** Pairs of a name and a value. Those without a value are left out. */
export const Facts = ({ facts }) => html`<dl class="facts">
  ${Object.entries(facts).map(
    ([name, value]) => (value || value === 0) && html`<div><dt>${name}</dt><dd>${value}</dd></div>`,
  )}
</dl>`;

/**
 * Each column is `[name, cell, classes]`.
 * On a narrow screen, those with the class `wide` are left out, or with `isStacked` each row becomes a block.
 */
export function Table({ columns, rows, empty, id = (_, at) => at, classOf, isStacked }) {
  if (!rows.length) return html`<${Empty}>${empty}<//>`;
  const shown = columns.filter(Boolean);
  return html`<table class=${isStacked && "stacked"}>
    <thead><tr>${shown.map(([name, , classes]) => html`<th scope="col" class=${classes}>${name}</th>`)}</tr></thead>
    <tbody>
      ${rows.map(
        (row, at) => html`<tr key=${id(row, at)} class=${classOf?.(row)}>
          ${shown.map(([name, cell, classes]) => html`<td class=${classes} data-name=${isStacked && name}>${cell(row)}</td>`)}
        </tr>`,
      )}
    </tbody>
  </table>`;
}

/** The links below a page of a list. */
export const Pages = ({ page: { next, damaged } }) => html`<p class="pages">
  ${damaged > 0 && html`<span>Some entries may be missing, since history is damaged.</span>`}
  ${route.value.query.cursor && html`<a href=${linkWith({ cursor: "" })}>First page</a>`}
  ${next && html`<a href=${linkWith({ cursor: next })}>Next page</a>`}
</p>`;

/** A labelled input. With `choices`, pairs of a value and its text, it is a list. */
export function Field({ label, choices, hint, wide, inputRef, ...rest }) {
  const chosen = rest.value ?? rest.defaultValue ?? "";
  const option = ([value, text]) => html`<option value=${value} selected=${value === chosen}>${text}</option>`;
  const input = choices
    ? html`<select name=${rest.name} onChange=${rest.onChange}>${choices.map(option)}</select>`
    : html`<input ref=${inputRef} autocomplete="off" spellcheck=${false} ...${rest} />`;
  return html`<label class=${`field ${rest.type ?? ""} ${wide ? "long" : ""}`}>
    <span>${label}</span>${input}${hint && html`<small>${hint}</small>`}
  </label>`;
}

/** A field whose value is a parameter of the address. */
export function Filter({ name, isInstant, usual = "", ...rest }) {
  const value = route.value.query[name] ?? usual;
  // What is being typed must survive when the screen is drawn again, but not when the address changes.
  const input = useRef();
  useLayoutEffect(() => {
    if (input.current && input.current.value !== value) input.current.value = value;
  }, [value]);
  const change = ({ target }) =>
    setQuery({ [name]: target.type === "checkbox" ? target.checked : target.value, cursor: "", line: "" });
  const shown = rest.type === "checkbox" ? { checked: Boolean(value) } : { defaultValue: value, inputRef: input };
  const listener = { [isInstant ? "onInput" : "onChange"]: change };
  return html`<${Field} name=${name} ...${shown} ...${listener} ...${rest} />`;
}

export const Tabs = ({ label, tabs, current }) => html`<nav class="tabs" aria-label=${label}>
  ${tabs.map(([name, text, href]) => html`<a href=${href} aria-current=${name === current && "page"}>${text}</a>`)}
</nav>`;

/** Lines of text. In a difference, each begins with its mark. */
export function Code({ lines, isDiff, label }) {
  const shown = lines.slice(0, CODE_LINES_MAX).map(format.printable);
  const kind = (line) => (isDiff ? { "+": "added", "-": "removed" }[line[0]] : undefined);
  return html`<pre class="code" role="group" aria-label=${label}>
      ${shown.map((line) => html`<span class=${kind(line)}>${line}${"\n"}</span>`)}
    </pre>
    ${lines.length > shown.length && html`<${Empty}>${format.count(lines.length - shown.length, "more line")}<//>`}`;
}
