// The run that another one is compared with.

import { get } from "../../lib/api.js";

/** The run that this one repeats, or the previous one with its name; `null` if there is none. */
export async function loadEarlier({ run, rerun_of }) {
  const until = new Date(Date.parse(run.submitted_at) + 1).toISOString();
  const named = run.name && !rerun_of ? (await get(["runs"], { all: true, name: run.name, until })).runs : [];
  const id = rerun_of ?? named.find((other) => other.run < run.run)?.run;
  return id ? get(["runs", id]).catch((error) => (error.status === 404 ? null : Promise.reject(error))) : null;
}
