// Numbers, times and users' text in words.

const UNITS = { d: 86_400_000, h: 3_600_000, m: 60_000, s: 1000, ms: 1 };
const two = (number) => String(number).padStart(2, "0");

export const UNSUCCESSFUL = ["failed", "timed_out", "lost", "dead"];

export const number = new Intl.NumberFormat("en").format;
export const count = (value, noun) => `${number(value)} ${noun}${value === 1 ? "" : "s"}`;
export const words = (name) => (name === "approval" ? "needs approval" : name.replaceAll("_", " "));
export const sum = (numbers) => numbers.reduce((total, one) => total + one, 0);
export const cpus = (milli) => `${number(milli / 1000)} CPU${milli === 1000 ? "" : "s"}`;
export const gpus = (milli) => `${number(milli / 1000)} GPU${milli === 1000 ? "" : "s"}`;
export const gpuMilli = (amounts) => amounts?.counted?.gpu_milli ?? 0;
export const cause = ({ actor, reason }) => (reason ? `${actor}: ${reason}` : actor);

export const jobId = ({ namespace, name }) =>
  name && namespace && namespace !== "default" ? `${namespace}/${name}` : name;

/** Reads `3,7-9` as pairs of the first and the last number. */
export const ranges = (text) =>
  text
    .split(",")
    .map((range) => range.split("-").map(Number))
    .map(([first, last = first]) => [first, last]);

export function bytes(value) {
  const power = Math.min(4, Math.floor(Math.log2(Math.max(value, 1)) / 10));
  return `${Number((value / 1024 ** power).toFixed(1))} ${["B", "KiB", "MiB", "GiB", "TiB"][power]}`;
}

export function duration(ms) {
  if (ms < 1000) return `${Math.max(0, Math.round(ms))} ms`;
  if (ms < 60_000) return `${Number((ms / 1000).toFixed(ms < 10_000 ? 1 : 0))} s`;
  const [large, small] = ms < UNITS.h ? "ms" : ms < UNITS.d ? "hm" : "dh";
  const rest = Math.floor((ms % UNITS[large]) / UNITS[small]);
  return `${Math.floor(ms / UNITS[large])}${large}${rest ? ` ${rest}${small}` : ""}`;
}

const SPELLINGS = [
  [/^(ms|msec|milliseconds?)$/i, UNITS.ms],
  [/^(s|secs?|seconds?)$/i, UNITS.s],
  // A capital `M` may be a month.
  [/^m$/, UNITS.m],
  [/^(mins?|minutes?)$/i, UNITS.m],
  [/^(h|hrs?|hours?)$/i, UNITS.h],
  [/^(d|days?)$/i, UNITS.d],
  [/^(w|weeks?)$/i, 7 * UNITS.d],
];

/** Reads what the command line reads: `90s`, `1h30m`, `1.5h`, `2 hours`. */
export function parseDuration(text) {
  if (/^0+$/.test(text.trim())) return 0;
  const parts = [...text.trim().matchAll(/(\d+)(?:\.(\d{0,3}))?\s*([a-z]+)\s*/gi)];
  const each = parts.map(([, whole, decimals = "", unit]) => {
    const thousandths = Number(whole + decimals.padEnd(3, "0"));
    return (thousandths * SPELLINGS.find(([names]) => names.test(unit))?.[1]) / 1000;
  });
  const isAllOfIt = parts.map(([part]) => part).join("") === text.trim();
  if (!parts.length || !isAllOfIt || !each.every(Number.isSafeInteger)) {
    throw new RangeError(`“${text}” is not a duration such as 90s, 1.5h or 7d`);
  }
  return sum(each);
}

/** Reads a duration as that long ago, or a date or time, in the zone of the browser unless it names one. */
export function parseInstant(text) {
  if (!text) return undefined;
  // JavaScript would read a date without a time in UTC.
  const withTime = text.trim().replace(/^[\d-]+$/, "$&T00:00");
  const ms = /^\d{4}-/.test(withTime) ? Date.parse(withTime) : Date.now() - parseDuration(text);
  if (Number.isNaN(ms)) throw new RangeError(`“${text}” is not a time such as 2026-11-20T16:50`);
  return new Date(ms).toISOString();
}

/** A time in the zone of its schedule. */
export const local = (text) => text.slice(0, 19).replace("T", " ").replace(/:00$/, "");

/** The same for an instant. */
export const timeIn = (zone, instant) => local(new Date(instant).toLocaleString("sv", { timeZone: zone }));

/** What sets a run apart from the others of its job. It may be empty. */
export const occasion = ({ tick, params = {} }) =>
  printable(
    [tick && `for ${local(tick)}`, ...Object.entries(params).map((one) => one.join("="))].filter(Boolean).join(" "),
  );

/** In the zone of the browser. */
export function time(instant) {
  const at = new Date(instant);
  const date = `${at.getFullYear()}-${two(at.getMonth() + 1)}-${two(at.getDate())}`;
  return `${date} ${two(at.getHours())}:${two(at.getMinutes())}:${two(at.getSeconds())}`;
}

export function resources({ cpu_milli, memory_bytes, counted = {} }) {
  const others = Object.entries(counted).map(([name, amount]) =>
    name === "gpu_milli" ? gpus(amount) : `${number(amount)} ${name}`,
  );
  return [cpu_milli !== undefined && cpus(cpu_milli), memory_bytes && bytes(memory_bytes), ...others]
    .filter(Boolean)
    .join(", ");
}

/** Shows control characters, and those that would turn the text around, instead of obeying them. */
export function printable(text) {
  return text.replace(/(?![\t\n])[\p{Cc}\p{Bidi_Control}]/gu, (character) => {
    const code = character.charCodeAt(0);
    return code < 32 ? String.fromCharCode(0x2400 + code) : `\\u{${code.toString(16)}}`;
  });
}

/** A program and its arguments, as a shell would read them. */
export const shellLine = (command) =>
  command.map((word) => (/^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`)).join(" ");

/** The state of a run as in `windlass ps`, which has a repair in another column. */
export const stateOfRun = (run) => (run.repaired_by ? "repaired" : (run.shown_state ?? run.state));

const LATER = ["stopping", "unknown", "running", "scheduled", "queued", "waiting"];

/** The pairs of a state and its count, as in a progress bar: what has succeeded first, what waits last. */
export function inOrder(counts) {
  const rank = ([state]) => (state === "succeeded" ? -2 : LATER.indexOf(state));
  return Object.entries(counts).sort((a, b) => rank(a) - rank(b));
}
