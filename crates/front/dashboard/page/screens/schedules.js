// All schedules, what went wrong with them, and a place to try an expression.

import { get, list } from "../lib/api.js";
import { useLive, useSettled } from "../lib/live.js";
import { link } from "../lib/route.js";
import { Ago, Empty, Filter, Heading, Loaded, Pages, State, Table, Tabs } from "../parts/basics.js";
import { Ledger, Outcome, Preview } from "../parts/ticks.js";
import { html } from "../vendor/preact.js";

const COLUMNS = [
  [
    "Schedule",
    ({ id, undelivered, backfill_failed }) =>
      html`<a href=${link(["schedules", id])}>${id}</a>${undelivered && html` <small>alert undelivered</small>`}${backfill_failed && html` <small>${backfill_failed} failed in a backfill</small>`}`,
  ],
  ["When", ({ description, zone }) => html`${description} <small>${zone}</small>`, "grow"],
  ["Next", ({ paused, next_at }) => (paused ? html`<${State} state="paused" />` : html`<${Ago} at=${next_at} />`)],
  ["Last", ({ last }) => last && html`<${Outcome} tick=${last} /> <small><${Ago} at=${last.last_at} /></small>`],
];

function All({ query: { cursor } }) {
  const empty = html`There is no schedule. Try <code>windlass run --cron "30 2 * * *" --name nightly -- date</code>.`;
  return html`<${Loaded} live=${useLive(() => list(["schedules"], "schedules", { cursor }), [cursor])}>
    ${(page) => html`<${Table} columns=${COLUMNS} rows=${page.entries} empty=${empty} isStacked /><${Pages} page=${page} />`}
  <//>`;
}

function Missed() {
  return html`<${Loaded} live=${useLive(() => get(["overview"]), [])}>
    ${({
      missed,
    }) => html`<${Ledger} ticks=${missed} withSchedule empty="No tick of the last day was missed. Those of a pause that somebody asked for do not count." />
      ${missed.length >= 100 && html`<${Empty}>Earlier ones are in the ledgers of their schedules.<//>`}`}
  <//>`;
}

function Late() {
  return html`<${Loaded} live=${useLive(() => get(["overview"]), [])}>
    ${({ late }) => html`<${Table} columns=${COLUMNS} rows=${late} empty="No schedule is past its deadline." isStacked />`}
  <//>`;
}

function Try({ query }) {
  const [cron, zone] = [useSettled(query.cron), useSettled(query.zone)];
  const live = useLive(async () => (cron ? get(["preview"], { cron, zone }) : null), [cron, zone]);
  return html`<div class="filters">
      <${Filter} label="Cron expression" name="cron" placeholder="30 2 * * MON-FRI" isInstant wide />
      <${Filter} label="Zone" name="zone" placeholder="UTC" isInstant />
    </div>
    <${Loaded} live=${live}>
      ${(preview) =>
        preview
          ? html`<div role="status"><${Preview} preview=${preview} /></div>`
          : html`<${Empty}>The fields are minute, hour, day of month, month and day of week.<//>`}
    <//>`;
}

const VIEWS = [
  ["", "All", All],
  ["missed", "Ticks not run", Missed],
  ["late", "Late", Late],
  ["try", "Preview", Try],
];

export default function Schedules({ query }) {
  const [current, , View] = VIEWS.find(([name]) => name === query.show) ?? VIEWS[0];
  const tabs = VIEWS.map(([show, text]) => [show, text, link(["schedules"], { show })]);
  return html`<${Heading} title="Schedules" />
    <${Tabs} label="Views of the schedules" tabs=${tabs} current=${current} />
    <${View} query=${query} />`;
}
