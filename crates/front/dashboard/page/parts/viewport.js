// A drawing that can be moved and zoomed. It scrolls natively, so the keyboard and fingers need nothing of their own.

import { html, useLayoutEffect, useRef, useState } from "../vendor/preact.js";
import { useSize } from "./size.js";

export const HEIGHT_MAX = 820;
/** It opens no smaller, so that its text can be read. */
const SCALE_OPENED_MIN = 0.7;
const SCALE_MAX = 2;
/** What is in view is worked out again after scrolling this far. */
const SCROLL_STEP = 200;
/** A press that moves further is no click. */
const DRAG_MIN = 4;

/** Returns the listeners that let a mouse drag the content of an element. */
function useDragging() {
  const drag = useRef({});
  return {
    onPointerDown: ({ pointerType, button, target, currentTarget, x, y }) => {
      const isPressed = pointerType === "mouse" && !button && target !== currentTarget;
      drag.current = { isPressed, x, y, left: currentTarget.scrollLeft, top: currentTarget.scrollTop };
    },
    onPointerMove: ({ buttons, currentTarget, x, y }) => {
      const from = drag.current;
      if (!from.isPressed || !buttons) return;
      from.hasMoved ||= Math.hypot(x - from.x, y - from.y) > DRAG_MIN;
      if (from.hasMoved) currentTarget.scrollTo(from.left + from.x - x, from.top + from.y - y);
    },
    onClickCapture: (event) => {
      if (!drag.current.hasMoved) return;
      drag.current = {};
      event.preventDefault();
      event.stopPropagation();
    },
    onDragStart: (event) => event.preventDefault(),
  };
}

/**
 * `focus` is a rectangle that is brought into view when it changes. `children` is a function, which gets a test for
 * whether a rectangle is near the view. `tools` stand before the buttons for zooming.
 */
export function Viewport({ size, focus, label, tools, children }) {
  const [frame, anchor] = [useRef(), useRef()];
  const { width } = useSize(frame);
  const [[zoomed, setZoomed], [left, setLeft], [top, setTop]] = [useState(), useState(0), useState(0)];
  const tallest = Math.min(HEIGHT_MAX, innerHeight - 80);
  const fit = Math.min(1, width / size.width, tallest / size.height);
  const opened = Math.max(fit, SCALE_OPENED_MIN);
  const [scale, height] = [zoomed ?? opened, Math.ceil(Math.min(tallest, size.height * opened))];

  const drawing = () => frame.current.firstElementChild.getBoundingClientRect();
  /** Scrolls until a point of the drawing is at a point of the window. */
  const pin = ({ x, y }, to) => frame.current.scrollBy(drawing().x + x * scale - to.x, drawing().y + y * scale - to.y);
  const middle = () => {
    const { x, y, width, height } = frame.current.getBoundingClientRect();
    return { x: x + width / 2, y: y + height / 2 };
  };
  const zoom = (factor, { x, y } = middle()) => {
    const point = { x: (x - drawing().x) / scale, y: (y - drawing().y) / scale };
    anchor.current = [point, { x, y }];
    setZoomed(Math.min(SCALE_MAX, Math.max(fit, scale * factor)));
  };
  useLayoutEffect(() => void (anchor.current && pin(...anchor.current)), [zoomed]);
  useLayoutEffect(() => {
    if (focus) pin({ x: focus.x + focus.width / 2, y: focus.y + focus.height / 2 }, middle());
  }, [focus?.x, focus?.y, width]);

  const onWheel = (event) => {
    if (!event.ctrlKey && !event.metaKey) return;
    event.preventDefault();
    zoom(Math.exp(-Math.max(-30, Math.min(30, event.deltaY)) / 100), event);
  };
  const onScroll = ({ target: { scrollLeft, scrollTop } }) => {
    setLeft(scrollLeft - (scrollLeft % SCROLL_STEP));
    setTop(scrollTop - (scrollTop % SCROLL_STEP));
  };
  const isNear = (at, from, length) =>
    at * scale > from - 2 * SCROLL_STEP && at * scale < from + length + 2 * SCROLL_STEP;
  return html`<div class="viewport">
    <div class="toolbar">
      ${tools}
      <span class="zoom">
        <button type="button" class="small" aria-label="Zoom out" onClick=${() => zoom(1 / 1.5)}>−</button>
        <button type="button" class="small" aria-label="Zoom in" onClick=${() => zoom(1.5)}>+</button>
        <button type="button" class="small" onClick=${() => zoom(0)}>Fit</button>
      </span>
    </div>
    <div class="graph" ref=${frame} style=${{ height: `${height}px` }} role="group" aria-label=${label}
      onScroll=${onScroll} onWheel=${onWheel} ...${useDragging()}>
      <svg viewBox=${`0 0 ${size.width} ${size.height}`} width=${Math.floor(size.width * scale)} height=${Math.floor(size.height * scale)}>
        ${children(({ x, y }) => isNear(x, left, width) && isNear(y, top, height))}
      </svg>
    </div>
  </div>`;
}
