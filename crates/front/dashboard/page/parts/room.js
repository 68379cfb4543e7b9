// How full a node is: by what is reserved, and by what is measured.

import { bytes, gpuMilli, number } from "../lib/format.js";
import { html } from "../vendor/preact.js";

/** The load of a node changes unannounced. */
export const LOAD_EVERY_MS = 5000;

export const Meter = ({ used, all, text }) => html`<span class="counts">
  <span class="bar" aria-hidden="true"><i data-state="running" style=${{ width: `${Math.min(100, (100 * used) / all) || 0}%` }} /></span>
  <small>${text}</small>
</span>`;

const cores = (milli) => number(Math.round(milli / 100) / 10);

const GPUS = [
  "GPUs reserved",
  ({ reserved, capacity }) => {
    const [used, all] = [reserved, capacity].map(gpuMilli);
    return all > 0 && Meter({ used, all, text: `${number(used / 1000)} of ${number(all / 1000)}` });
  },
];

/** Pairs of a name and what shows it for one of these nodes. */
export const roomOf = (nodes) => (nodes.some(({ capacity }) => gpuMilli(capacity)) ? [GPUS, ...ROOM] : ROOM);

const ROOM = [
  [
    "CPUs reserved",
    ({ reserved: { cpu_milli: used }, capacity: { cpu_milli: all } }) =>
      Meter({ used, all, text: `${cores(used)} of ${cores(all)}` }),
  ],
  [
    "CPUs busy",
    ({ load }) => {
      const all = load && load.busy_cpu_milli + load.idle_cpu_milli;
      return load && Meter({ used: load.busy_cpu_milli, all, text: `${cores(load.busy_cpu_milli)} of ${cores(all)}` });
    },
  ],
  [
    "Memory reserved",
    ({ reserved: { memory_bytes: used }, capacity: { memory_bytes: all } }) =>
      Meter({ used, all, text: `${bytes(used)} of ${bytes(all)}` }),
  ],
  ["Memory free", ({ load }) => load && bytes(load.free_memory_bytes)],
  ["Disk free", ({ load }) => load && bytes(load.free_disk_bytes)],
];
