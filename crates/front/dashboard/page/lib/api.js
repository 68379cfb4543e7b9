// Requests to the REST API of the node that has served this page.

import { begin, end, login } from "./login.js";
import { path } from "./route.js";
import { Value } from "./value.js";

/** Requests for one list, whose pages may be short or empty. */
const PAGES_MAX = 20;
/** A connection may have died unnoticed while the machine slept. */
const TIMEOUT_MS = 60_000;

/** Counts the changes of the cluster that this tab knows of. */
export const changes = new Value(0);
export const noteChange = () => changes.set(changes.value + 1);

/** A refusal by the node. Any other error means that it has not answered. */
export class Problem extends Error {
  constructor(status, { detail, hint, errors }) {
    super(detail ?? `the node has answered with ${status}`);
    Object.assign(this, { status, hint, errors });
  }
}

export const mayPass = (error) => !(error instanceof Problem) || [429, 503].includes(error.status);

/** Sends a request again, for up to a minute, while an overloaded node says that it has done nothing of it. */
async function fetchUntilAdmitted(url, options) {
  const deadline = Date.now() + TIMEOUT_MS;
  for (;;) {
    const response = await fetch(url, options);
    if (!response.headers.has("windlass-not-admitted")) return response;
    const delayMs = (Number(response.headers.get("retry-after")) || 1) * (1000 + 500 * Math.random());
    if (Date.now() + delayMs >= deadline) return response;
    await new Promise((resolve) => setTimeout(resolve, delayMs));
  }
}

export async function request(parts, query, { token = login.value?.token, headers, ...rest } = {}) {
  const response = await fetchUntilAdmitted(path(["v1", ...parts], query), {
    headers: { authorization: `Bearer ${token}`, "windlass-redirect": "false", ...headers },
    cache: "no-store",
    ...rest,
  });
  if (response.ok) return response;
  if (response.status === 401) end(token, "Your login has ended.");
  throw new Problem(response.status, await response.json().catch(() => ({})));
}

export const get = async (parts, query) =>
  (await request(parts, query, { signal: AbortSignal.timeout(TIMEOUT_MS) })).json();

/** Sends an object as JSON, or a text as a job file. With the same `key`, it is done only once. */
export const post = async (...args) => (await send(...args)).json();

/** The same, and returns `{ answer, warnings }` with the warnings about a job file, which arrive in a header. */
export async function postFile(...args) {
  const response = await send(...args);
  const unescaped = (_, code, other) => (code ? String.fromCodePoint(Number.parseInt(code, 16)) : other);
  const header = response.headers.get("windlass-warning")?.replace(/\\u\{(\w+)\}|\\(['"\\])/g, unescaped);
  // The browser joins them with commas. Each ends with its place in the file.
  return { answer: await response.json(), warnings: header?.split(/(?<=column \d+\)), /) ?? [] };
}

function send(parts, body = {}, { query, key } = {}) {
  const isFile = typeof body === "string";
  return request(parts, query, {
    method: "POST",
    headers: {
      "content-type": isFile ? "application/yaml" : "application/json",
      ...(key && { "idempotency-key": key }),
    },
    body: isFile ? body : JSON.stringify(body),
  });
}

/** The time by the clock of the node, to the second. That of the browser may be wrong. */
export async function nodeTime() {
  const response = await request(["whoami"], {}, { signal: AbortSignal.timeout(TIMEOUT_MS) });
  return new Date(response.headers.get("date") ?? Date.now()).toISOString();
}

/** Follows a list until it has `limit` entries of `field`. */
export async function list(parts, field, { limit = 100, cursor, ...query } = {}) {
  const found = { entries: [], next: cursor, damaged: 0 };
  for (let pages = 0; pages < PAGES_MAX && found.entries.length < limit; pages++) {
    const rest = Math.min(limit - found.entries.length, 1000);
    const page = await get(parts, { ...query, limit: rest, cursor: found.next });
    found.entries.push(...page[field]);
    found.damaged += page.damaged ?? 0;
    found.next = page.next_cursor;
    if (!found.next) break;
  }
  return found;
}

export async function logInWithTicket(ticket) {
  begin(await (await request(["logins"], {}, { method: "POST", token: ticket })).json());
}

/** The token itself is not kept. */
export async function logInWithToken(token) {
  const { ticket } = await (await request(["tickets"], {}, { method: "POST", token })).json();
  await logInWithTicket(ticket);
}
