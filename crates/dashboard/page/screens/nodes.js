// All nodes and their room.

import { get } from "../lib/api.js";
import { count } from "../lib/format.js";
import { useLive } from "../lib/live.js";
import { linkWith } from "../lib/route.js";
import { Filter, Heading, Loaded, Message, NodeLink, State, Table } from "../parts/basics.js";
import { LOAD_EVERY_MS, ROOM } from "../parts/room.js";
import { html } from "../vendor/preact.js";

const ROWS = 200;

const COLUMNS = [
  ["Node", ({ name }) => html`<${NodeLink} name=${name} />`],
  [
    "State",
    ({ state, reason }) =>
      html`<${State} state=${state} />${reason && html`<div><small><${Message} text=${reason} /></small></div>`}`,
  ],
  ["Running", ({ running }) => running, "number"],
  ...ROOM,
];

export default function Nodes({ query: { match = "", all } }) {
  const matches = ({ name, state, labels }) =>
    [name, state, ...Object.entries(labels).map((label) => label.join("="))].some((text) => text.includes(match));
  return html`<${Heading} title="Nodes" />
    <search class="filters"><${Filter} label="Name, state or label" name="match" isInstant /></search>
    <${Loaded} live=${useLive(() => get(["nodes"]), [], { everyMs: LOAD_EVERY_MS })}>
      ${({ nodes }) => {
        const found = nodes.filter(matches);
        return html`<${Table} columns=${COLUMNS} rows=${all ? found : found.slice(0, ROWS)} empty="No node matches." isStacked />
          ${!all && found.length > ROWS && html`<p class="pages"><a href=${linkWith({ all: true })}>Show all ${count(found.length, "node")}</a></p>`}`;
      }}
    <//>`;
}
