// What programs write for a terminal: colors, and ways to redraw a line. Any other sequence stays text.

// biome-ignore-start lint/suspicious/noControlCharactersInRegex: they are what is looked for.
const CONTROL = /[\r\x08\x1b]/;
const SEQUENCE = /([\r\n]|\x08+|\x1b\[[\d;:]{0,64}[mKGA]|\x1b\[\?25[hl]|\x1b\(B)/;
const BEGUN = /\x1b(\[[\d;:?]{0,64}|\()?$/;
// biome-ignore-end lint/suspicious/noControlCharactersInRegex: as above.

const STYLES = { 1: "bold", 2: "dim", 3: "italic", 4: "underline" };
const RESETS = { 22: ["bold", "dim"], 23: ["italic"], 24: ["underline"], 39: ["color"], 49: ["ground"] };
/** Black and white are left to the page, so that text never has the color of its ground. */
const COLORS = ["", "red", "green", "yellow", "blue", "magenta", "cyan", ""];

export const hasControls = (text) => CONTROL.test(text);

/** Returns text and sequences by turns, and the beginning of a sequence that the next chunk has to end. */
export function split(text) {
  const rest = text.match(BEGUN)?.[0] ?? "";
  return { pieces: text.slice(0, text.length - rest.length).split(SEQUENCE), rest };
}

/** The nearest of the colors that can be read on a light and on a dark page. */
function nearest(channels) {
  const [least, most] = [Math.min(...channels), Math.max(...channels)];
  if (!(most - least > most / 4)) return "";
  return COLORS[channels.reduce((bits, channel, at) => bits | ((channel > (least + most) / 2) << at), 0)];
}

/** Takes the arguments of a color of 8 or 24 bits from `codes`. */
function extended(codes) {
  if (codes.shift() === 2) return nearest(codes.splice(0, 3));
  const code = codes.shift();
  if (code < 16) return COLORS[code % 8];
  return code < 232 ? nearest([36, 6, 1].map((step) => Math.floor((code - 16) / step) % 6)) : "";
}

/** The look after a sequence that ends in `m`. Its values are classes of the style sheet. */
export function restyle(before, parameters) {
  let look = { ...before };
  const codes = parameters.replaceAll("::", ":").split(/[;:]/).map(Number);
  while (codes.length) {
    const code = codes.shift();
    const [tens, ones] = [Math.floor(code / 10), code % 10];
    if (code === 0) look = {};
    else if (STYLES[code]) look[STYLES[code]] = STYLES[code];
    else if (RESETS[code]) for (const name of RESETS[code]) look[name] = "";
    else if (code === 90) look.color = "dim";
    else if ([3, 4, 9, 10].includes(tens)) {
      const color = ones === 8 ? extended(codes) : COLORS[ones];
      if (tens % 3 === 0) look.color = color;
      else look.ground = color && `on-${color}`;
    }
  }
  return look;
}
