// What needs a person, the most pressing kind first.

import { count, local, number, printable, words } from "../../lib/format.js";
import { link, linkWith } from "../../lib/route.js";
import { Decision } from "../../parts/approval.js";
import { Ago, Message, State, Took } from "../../parts/basics.js";
import { titleOf } from "../../parts/run-table.js";
import { failedBackfills, failedTicks, gapsOf, tickLink } from "../../parts/ticks.js";
import { html } from "../../vendor/preact.js";

/** Of each kind, until somebody asks for all. */
const SHOWN_MAX = 6;

const entry = (state, kind, title, detail, action) => html`<li>
  <${State} state=${state} text=${kind} />
  <div><b>${title}</b>${detail && html`<div class="muted">${detail}</div>`}</div>
  ${action}
</li>`;

const said = (text) => text && html`<${Message} text=${text} />`;

function ofFinding({ kind: found, node, schedule, summary, detail, repair, command }) {
  const isOfJob = ["jobs_orphaned", "webhook_refusing", "watch_failing"].includes(found);
  let [kind, page] = isOfJob ? ["job", ["jobs"]] : ["cluster", ["cluster"]];
  // Nodes that share a name are called NAME@ID.
  if (node) [kind, page] = ["node", ["nodes", node.split("@").at(-1)]];
  if (schedule) [kind, page] = ["schedule", ["schedules", schedule]];
  const title = html`<a href=${link(page)}>${said(detail ?? summary)}</a>`;
  return entry("failed", kind, title, html`${said(repair)}: <code>${printable(command)}</code>`);
}

/** The problems of `windlass doctor`, unless the entry of a waiting tick or of a failing job says more. */
function ofCluster(findings, failing = []) {
  const hasEntry = ({ kind, schedule }) =>
    kind === "schedule_blocked" ||
    (kind === "schedule_failing" && failing.some(({ job }) => job === schedule.split(":")[0]));
  return findings.filter((finding) => finding.is_problem && !hasEntry(finding)).map(ofFinding);
}

const ofApproval = (one) =>
  entry(
    "approval",
    "approval",
    html`<a href=${link(["runs", one.run])}>${one.task} in run ${one.run} ${one.name}</a>`,
    html`${one.question && `${printable(one.question)} · `}waits for <${Took} from=${one.since} />`,
    html`<${Decision} key=${`${one.run} ${one.task}`} ...${one} />`,
  );

function ofJob({ job, latest, summary, failures, since }) {
  const title = html`<a href=${link(["runs", latest.run])}>${job ?? `${count(failures, "run")} without a name`}</a>`;
  const streak =
    failures > 1 && job
      ? html`${number(failures)} runs in a row, the first <${Ago} at=${since} />`
      : html`<${Ago} at=${latest.ended_at} />`;
  const all = job ? link(["jobs", job]) : link(["runs"], { state: "failed,timed_out,lost,dead" });
  return entry(
    latest.state,
    words(latest.state),
    title,
    html`${streak} · run ${latest.run}${!job && titleOf(latest) && ` ${titleOf(latest)}`}: ${said(summary.replace(`${latest.state}: `, ""))}`,
    html`<a href=${all} aria-label=${`All runs of ${job ?? "this kind"}`}>All runs</a>`,
  );
}

const ofSchedule = ({ id, description }) =>
  entry(
    "not_run",
    "late",
    html`<a href=${link(["schedules", id])}>${id}</a>`,
    `${description}; a tick has not ended by its deadline`,
  );

const ofBackfill = (schedule) =>
  entry(
    "failed",
    "backfill",
    html`<a href=${link(["schedules", schedule.id])}>${schedule.id}</a>: ${count(schedule.backfill_failed, "tick")} failed`,
    failedBackfills(schedule),
  );

/** Failed ticks that no other entry stands for, stale and missed ones, and the first tick of each schedule that waits for a repair. */
function ofUnfinished({ unfinished = [], failing }) {
  const entries = [];
  for (const schedule of unfinished) {
    const { id, job, failed = 0, backfill_failed = 0, waiting_ticks: [tick] = [] } = schedule;
    // Whoever has canceled a run knows about it.
    const isNews = schedule.failed_ticks?.some(({ result }) => result === "failed");
    if (isNews && failed > backfill_failed && !failing.some((other) => other.job === job)) {
      const title = html`<a href=${link(["jobs", job])}>${id}</a>: ${count(failed, "tick")} failed`;
      entries.push(entry("failed", "tick", title, failedTicks(schedule)));
    }
    const gaps = gapsOf(schedule);
    if (gaps) {
      const title = html`<a href=${link(["jobs", job])}>${id}</a>: ${gaps.text}`;
      entries.push(entry("stale", schedule.stale ? "stale" : "missed", title, gaps.command));
    }
    if (tick?.repairs.length) {
      entries.push(
        entry("held", "waiting", html`<a href=${tickLink(tick)}>${id} of ${local(tick.local)}</a>`, said(tick.why)),
      );
    }
  }
  return entries;
}

const ofExpiring = ({ id, expiring_token, token_expires_at }) =>
  entry(
    "degraded",
    "token",
    html`<a href=${link(["schedules", id])}>${id}</a> will pause <${Ago} at=${token_expires_at} />`,
    html`Its token expires. <code>windlass token rotate ${expiring_token}</code> renews it.`,
  );

function ofTicks({ ticks_missed, missed, complete }) {
  const title = html`<a href=${link(["schedules"], { show: "missed" })}>${!complete && "At least "}${count(ticks_missed, "tick")} in the last day</a>`;
  return ticks_missed
    ? [entry("not_run", "not run", title, [...new Set(missed.map(({ job }) => job))].slice(0, 8).join(", "))]
    : [];
}

/** One entry for each receiver whose latest alert has not arrived. */
function ofAlerts(alerts, since) {
  const latest = new Map();
  for (const alert of alerts.toSorted((one, other) => one.raised_at.localeCompare(other.raised_at))) {
    if (alert.kind !== "test" && (alert.error || alert.state === "sent"))
      latest.set(`${alert.job} ${alert.receiver}`, alert);
  }
  const open = [...latest.values()].filter(
    ({ state, ended_at }) => state === "waiting" || (state === "refused" && ended_at >= since),
  );
  const title = ({ job, run, receiver }) =>
    html`<a href="#/alerts">An alert of ${job || (run ? `run ${run}` : "the cluster")} has not reached ${printable(receiver)}</a>`;
  return open.map((alert) => entry("not_run", "alert", title(alert), said(alert.error)));
}

const ofPool = ({ name, problem, failure }) =>
  entry("degraded", "pool", html`<a href="#/nodes">${name}</a> gets no machines`, said(problem ?? failure));

export const isInTrouble = ({ state, drain }) => state !== "ready" && !drain;

/** A node that cannot read the state still knows what is wrong with its cluster. */
export function Outage({ findings }) {
  const entries = ofCluster(findings);
  return entries.length > 0 && html`<ul class="attention">${entries}</ul>`;
}

export function Attention({ day, findings, alerts, pools, showsAll }) {
  const kinds = [
    ofCluster(findings, day.failing),
    day.approvals.map(ofApproval),
    day.failing.map(ofJob),
    day.backfills.map(ofBackfill),
    ofUnfinished(day),
    day.late.map(ofSchedule),
    day.expiring.map(ofExpiring),
    ofTicks(day),
    ofAlerts(alerts, day.since),
    pools.filter(({ problem, failures }) => problem || failures).map(ofPool),
  ];
  const [all, shown] = [kinds.flat(), kinds.flatMap((entries) => (showsAll ? entries : entries.slice(0, SHOWN_MAX)))];
  if (!all.length) return html`<p class="verdict"><${State} state="succeeded" text="Nothing needs a person" /></p>`;
  return html`<section class="first">
    <h2>Needs a person</h2>
    <ul class="attention">${shown}</ul>
    ${all.length > shown.length && html`<p><a href=${linkWith({ all: true })}>Show ${number(all.length - shown.length)} more</a></p>`}
  </section>`;
}
