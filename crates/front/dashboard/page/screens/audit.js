// Who has changed what.

import { get, list } from "../lib/api.js";
import { parseInstant, printable } from "../lib/format.js";
import { useLive } from "../lib/live.js";
import { Filter, Heading, Loaded, Pages, Table, Time } from "../parts/basics.js";
import { html } from "../vendor/preact.js";

const COLUMNS = [
  ["Time", ({ at }) => html`<${Time} at=${at} />`, "tight"],
  ["Actor", ({ actor }) => printable(actor)],
  ["Action", ({ action }) => action],
  ["On", ({ on }) => printable(on)],
  ["Reason", ({ reason }) => printable(reason ?? "")],
  ["From", ({ address }) => address],
];

export default function Audit({ query: { actor, action, since, cursor } }) {
  const load = async () => list(["audit"], "changes", { actor, action, cursor, since: parseInstant(since) });
  const { data: offered } = useLive(() => get(["audit", "filters"]), [], { isFinal: () => true });
  const actions = [...new Set([...(offered?.actions ?? []), action].filter(Boolean))].map((name) => [name, name]);
  return html`<${Heading} title="Audit" />
    <search class="filters">
      <${Filter} label="Actor" name="actor" placeholder="ci, or token:ci" list="actors" />
      <datalist id="actors">${offered?.actors.map((name) => html`<option value=${name} />`)}</datalist>
      <${Filter} label="Action" name="action" choices=${[["", "any"], ...actions]} />
      <${Filter} label="Since" name="since" placeholder="2h, or a date" />
    </search>
    <${Loaded} live=${useLive(load, [actor, action, since, cursor])}>
      ${(page) => html`<${Table} columns=${COLUMNS} rows=${page.entries} empty="No change matches." isStacked /><${Pages} page=${page} />`}
    <//>`;
}
