// Who is logged in. A tab keeps its login in `sessionStorage`, and a new tab asks the others for theirs.
// Both are bound to the origin with its port, which a cookie is not.

import { Value } from "./value.js";

const tabs = new BroadcastChannel("login");
const ROLES = ["viewer", "submitter", "operator", "admin"];

export const login = new Value(JSON.parse(sessionStorage.getItem("login")));
/** Why the last login has ended, or could not begin. */
export const notice = new Value("");

function keep(value, why = "") {
  sessionStorage.setItem("login", JSON.stringify(value));
  notice.set(why);
  if (value?.token !== login.value?.token) login.set(value);
}

export function begin(value) {
  keep(value);
  tabs.postMessage({ begun: value });
}

/** Ends the login with this token in all tabs. */
export function end(token, why) {
  if (token !== login.value?.token) return;
  keep(null, why);
  tabs.postMessage({ ended: token, why });
}

tabs.onmessage = ({ data }) => {
  if (data.asks && login.value) tabs.postMessage({ offered: login.value });
  if (data.offered && !login.value) keep(data.offered);
  if (data.begun) keep(data.begun);
  if (data.ended && data.ended === login.value?.token) keep(null, data.why);
};

export function askOtherTabs() {
  if (!login.value) tabs.postMessage({ asks: true });
}

export const hasRole = (role) => ROLES.indexOf(login.value?.role) >= ROLES.indexOf(role);

export const mayChange = (owner) =>
  hasRole("operator") || (hasRole("submitter") && !isOnlyForJobs() && owner === login.value.owner);

/** Whether it may only start some jobs, and follow and cancel those runs. */
export const isOnlyForJobs = () => Boolean(login.value?.only_jobs);

export const hasJob = (id) => Boolean(login.value?.jobs?.includes(id));
