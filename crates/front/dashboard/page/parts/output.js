// Lines of output in their colors. Of many, only those in view are in the page.

import { printable } from "../lib/format.js";
import { Lines } from "../lib/lines.js";
import { html, useLayoutEffect, useMemo, useRef, useState } from "../vendor/preact.js";
import { useSize } from "./size.js";

/** As in the style sheet. */
const ROW = 20;
/** Browsers limit the height of an element. A longer log scrolls faster. */
const HEIGHT_MAX = 8_000_000;
const PAGE_ROWS = 500;

/** Puts a match in the place of the looks that it covers. */
function withMatch(looks, { from, to }) {
  const before = looks.filter((look) => look.from < from).map((look) => ({ ...look, to: Math.min(look.to, from) }));
  const after = looks.filter((look) => look.to > to).map((look) => ({ ...look, from: Math.max(look.from, to) }));
  return [...before, { from, to, classes: "match" }, ...after];
}

/** One line, in its colors, and with the `match` of a search if it has one. */
export function Line({ lines, line, match }) {
  const text = lines.texts[line];
  const looks = match ? withMatch(lines.looksOf(line), match) : lines.looksOf(line);
  let shown = 0;
  const styled = looks.flatMap(({ from, to, classes }) => {
    const before = text.slice(shown, from);
    shown = to;
    return [printable(before), html`<i class=${classes}>${printable(text.slice(from, to))}</i>`];
  });
  return html`<span class="line">${styled}${printable(text.slice(shown))}</span>`;
}

export function useLines(run, select, stream) {
  const lines = useMemo(() => new Lines(), [run, select, stream]);
  const [, redraw] = useState();
  useLayoutEffect(() => {
    const stop = new AbortController();
    let frame;
    const unwatch = lines.version.watch((version) => {
      cancelAnimationFrame(frame);
      frame = requestAnimationFrame(() => redraw([version]));
    });
    lines.read(run, { select, stream }, stop.signal);
    return () => {
      stop.abort();
      unwatch();
    };
  }, [lines]);
  return lines;
}

/** The first row at or after a line. */
function rowOf(rows, line) {
  let [low, high] = [0, rows.length];
  while (low < high) {
    const middle = (low + high) >> 1;
    if (rows.line(middle) < line) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** A note about missing output may have no time. It gets as many spaces, so that the lines stay aligned. */
const timeOf = (clock, ms) => (Number.isNaN(ms) ? "\u00a0".repeat(clock.format(0).length) : clock.format(ms));

/** There, a line is wider than the screen. */
export const isNarrow = () => innerWidth < 760;

/** `rows` are the lines to show, and `hrefOf` gives the address for the number of one. `match` is in the `marked` one. */
export const Output = (props) => html`<${isNarrow() ? Wrapped : Scrolled} ...${props} />`;

/** Lines that wrap have no fixed height, so a page of them is shown at a time. */
function Wrapped({ lines, rows, marked, match, follows, setFollows, clock, nameOf }) {
  const [frame, [chosen, setPage]] = [useRef(), useState(0)];
  const last = Math.max(0, Math.ceil(rows.length / PAGE_ROWS) - 1);
  const page = follows ? last : Math.min(chosen, last);
  const hasMarked = marked < lines.texts.length;
  useLayoutEffect(() => void (follows && setPage(last)), [follows, last]);
  useLayoutEffect(() => void (hasMarked && setPage(Math.floor(rowOf(rows, marked) / PAGE_ROWS))), [marked, hasMarked]);
  useLayoutEffect(() => {
    const { current } = frame;
    current.scrollTop = (current.querySelector(".match") ?? current.querySelector(".marked"))?.offsetTop ?? 0;
  }, [page, marked, hasMarked, match]);
  useLayoutEffect(() => void (follows && frame.current.scrollTo({ top: frame.current.scrollHeight })));
  const onScroll = ({ target: { scrollTop, scrollHeight, clientHeight } }) =>
    follows && scrollTop < scrollHeight - clientHeight - ROW && setFollows(false);
  const turn = (to, text) =>
    html`<button type="button" class="small" onClick=${() => [setFollows(false), setPage(to)]}>${text}</button>`;
  const show = (_, at) => {
    const line = rows.line(page * PAGE_ROWS + at);
    const source = lines.sources[line];
    return html`<div class=${`${source.stream} ${line === marked ? "marked" : ""}`}>
      ${clock && html`<time>${timeOf(clock, lines.times[line])} </time>`}${nameOf?.(source) && html`<b>${nameOf(source)} </b>`}${Line({ lines, line, match: line === marked && match })}
    </div>`;
  };
  return html`<div class="log wrapped" ref=${frame} tabindex="0" role="group" aria-label="Output" onScroll=${onScroll}>
    ${page > 0 && turn(page - 1, "Earlier lines")}
    <div class="rows">${Array.from({ length: Math.min(PAGE_ROWS, rows.length - page * PAGE_ROWS) }, show)}</div>
    ${page < last && turn(page + 1, "Later lines")}
  </div>`;
}

/** Scrolls sideways to a match once, as soon as its row is in the page. */
function useMatchInView(frame, match) {
  const shown = useRef();
  useLayoutEffect(() => {
    const found = shown.current !== match && frame.current.querySelector(".match");
    if (!found) return;
    shown.current = match;
    const { scrollLeft, clientWidth } = frame.current;
    const left = scrollLeft + found.getBoundingClientRect().left - frame.current.getBoundingClientRect().left;
    frame.current.scrollLeft = left + found.offsetWidth < clientWidth ? 0 : left - clientWidth / 2;
  });
}

function Scrolled({ lines, rows, marked, match, follows, setFollows, clock, nameOf, hrefOf }) {
  const frame = useRef();
  const { height } = useSize(frame);
  const [top, setTop] = useState(0);
  const inView = Math.floor(height / ROW);
  const [last, whole] = [Math.max(0, rows.length - inView), Math.min(rows.length * ROW, HEIGHT_MAX)];
  const range = Math.max(1, whole - height);
  const first = follows ? last : Math.min(top, last);
  const scrolled = useRef(0);
  useLayoutEffect(() => {
    const wanted = last && (first / last) * range;
    if (Math.abs(frame.current.scrollTop - wanted) > ROW || follows) frame.current.scrollTop = wanted;
    scrolled.current = frame.current.scrollTop;
  }, [first, whole, follows, height]);
  const hasMarked = marked < lines.texts.length;
  useLayoutEffect(() => {
    const row = rowOf(rows, marked);
    if (hasMarked && (row < first || row >= first + inView)) setTop(Math.max(0, row - (inView >> 1)));
  }, [marked, hasMarked, match]);
  useMatchInView(frame, match);
  const onScroll = ({ target: { scrollTop, scrollHeight, clientHeight } }) => {
    if (scrollTop === scrolled.current) return;
    scrolled.current = scrollTop;
    setTop(Math.round((scrollTop / range) * last));
    setFollows(scrollTop >= scrollHeight - clientHeight - 1);
  };
  // It stays where it is when following ends.
  useLayoutEffect(() => void (follows && setTop(last)), [follows, last]);
  const digits = `${String(lines.dropped + lines.texts.length).length}ch`;
  const show = (_, at) => {
    const line = rows.line(first + at);
    const [source, place] = [lines.sources[line], lines.dropped + line + 1];
    return html`<div class=${`${source.stream} ${line === marked ? "marked" : ""}`}>
      <a href=${hrefOf(place)} tabindex="-1" style=${{ width: digits }}>${place}</a>
      ${clock && html`<time>${timeOf(clock, lines.times[line])}</time>`}
      ${nameOf && html`<b>${nameOf(source)}</b>`}
      ${Line({ lines, line, match: line === marked && match })}
    </div>`;
  };
  return html`<div class="log" ref=${frame} tabindex="0" role="group" aria-label="Output" onScroll=${onScroll}>
    <div style=${{ height: `${whole}px` }}>
      <div class="rows">${Array.from({ length: Math.min(inView, rows.length - first) }, show)}</div>
    </div>
  </div>`;
}
