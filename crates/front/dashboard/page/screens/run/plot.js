// One column of a sweep against another.

import { printable } from "../../lib/format.js";
import { numeric } from "../../lib/sheet.js";
import { Empty } from "../../parts/basics.js";
import { useSize } from "../../parts/size.js";
import { html, useRef } from "../../vendor/preact.js";

const [HEIGHT, LEFT, BOTTOM, INSET] = [280, 64, 28, 18];
/** Positive numbers that differ by this factor get a logarithmic axis. */
const LOGARITHMIC_FROM = 100;

const byName = new Intl.Collator("en", { numeric: true }).compare;
const label = (value) => (Math.abs(value) >= 1e8 ? value.toExponential(2) : String(Number(value.toPrecision(6))));

/** Returns where a value is, from 0 to 1, and about `wanted` values to mark, each with its text. */
function axisOf(column, wanted) {
  if (!column.numeric) {
    const names = [...new Set(column.values)].filter((name) => name !== undefined).sort(byName);
    const places = new Map(names.map((name, at) => [name, (at + 0.5) / names.length]));
    const marked = names.filter((_, at) => at % Math.ceil(names.length / wanted) === 0);
    return {
      place: (text) => places.get(text),
      marks: marked.map((name) => [places.get(name), printable(name).slice(0, 12)]),
    };
  }
  const values = column.values.map(numeric).filter((value) => value !== undefined);
  const [least, most] = [Math.min(...values), Math.max(...values)];
  const isLogarithmic = least > 0 && most / least >= LOGARITHMIC_FROM;
  const scaled = isLogarithmic ? Math.log10 : Number;
  const [from, length] = [scaled(least), scaled(most) - scaled(least)];
  const share = (value) => (length ? (value - from) / length : 0.5);
  const power = 10 ** Math.floor(Math.log10(length / wanted || 1));
  const step = isLogarithmic
    ? Math.ceil(length / wanted)
    : [1, 2, 5, 10].find((one) => one * power >= length / wanted) * power;
  const steps = Array.from({ length: wanted + 1 }, (_, at) => (Math.ceil(from / step - 1e-9) + at) * step);
  const marked = length ? steps.filter((value) => share(value) <= 1.001) : [from];
  return {
    place: (text) => (numeric(text) === undefined ? undefined : share(scaled(numeric(text)))),
    marks: marked.map((value) => [share(value), label(isLogarithmic ? 10 ** value : value)]),
  };
}

/** `open` gets the position of the element whose point was clicked. The table has the same for the keyboard. */
export function Plot({ x, y, states, open }) {
  const frame = useRef();
  const { width } = useSize(frame);
  const [across, up] = [axisOf(x, Math.max(2, Math.floor(width / 130))), axisOf(y, 5)];
  const left = (share) => LEFT + INSET + share * (width - LEFT - 3 * INSET);
  const top = (share) => INSET + (1 - share) * (HEIGHT - BOTTOM - 2 * INSET);
  const points = states.flatMap((state, at) => {
    const [right, high] = [across.place(x.values[at]), up.place(y.values[at])];
    if (right === undefined || high === undefined) return [];
    return html`<circle cx=${left(right)} cy=${top(high)} r="4.5" data-state=${state} onClick=${() => open(at)}>
      <title>${printable(`${x.name}=${x.values[at]} ${y.name}=${y.values[at]}`)}</title>
    </circle>`;
  });
  return html`<div class="plot" ref=${frame}>
    ${
      points.length
        ? html`<svg width=${width} height=${HEIGHT} role="img" aria-label=${`${y.name} against ${x.name}`}>
          ${up.marks.map(([share, text]) => html`<path d=${`M${LEFT} ${top(share)}H${width - INSET}`} /><text x=${LEFT - 8} y=${top(share) + 4} text-anchor="end">${text}</text>`)}
          ${across.marks.map(([share, text]) => html`<path d=${`M${left(share)} ${INSET / 2}V${HEIGHT - BOTTOM}`} /><text x=${left(share)} y=${HEIGHT - 10} text-anchor="middle">${text}</text>`)}
          ${points}
        </svg>`
        : html`<${Empty}>No element has both.<//>`
    }
  </div>`;
}
