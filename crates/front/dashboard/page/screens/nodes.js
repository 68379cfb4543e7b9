// All nodes and their room, and the pools that start and end machines.

import { get } from "../lib/api.js";
import { count, printable, resources } from "../lib/format.js";
import { useLive } from "../lib/live.js";
import { withAbsences } from "../lib/nodes.js";
import { linkWith } from "../lib/route.js";
import {
  Ago,
  Facts,
  Filter,
  Heading,
  Loaded,
  Message,
  NodeLink,
  NodeState,
  Section,
  State,
  Table,
} from "../parts/basics.js";
import { LOAD_EVERY_MS, roomOf } from "../parts/room.js";
import { html } from "../vendor/preact.js";

const ROWS = 200;

const COLUMNS = [
  ["Node", ({ name }) => html`<${NodeLink} name=${name} />`],
  ["State", NodeState],
  ["Running", ({ running }) => running, "number"],
];

const MACHINES = [
  ["Machine", ({ id, state }) => (state === "joined" ? html`<${NodeLink} name=${id} />` : id)],
  [
    "State",
    ({ state, reason }) => html`<${State} state=${state} />${reason && html` <small>${printable(reason)}</small>`}`,
  ],
  ["Instance", ({ instance }) => printable(instance ?? "")],
  ["Requested", ({ requested_at }) => html`<${Ago} at=${requested_at} />`],
  ["Attempts", ({ placed }) => placed, "number"],
];

function Pool({ name, settings, machines, problem, failure, failures, retry_at, removing }) {
  const facts = {
    Machines: `${machines.length}, of ${settings.min ?? 0} to ${settings.max}${removing ? "; it is being removed" : ""}`,
    Each: resources(settings),
    Provider: printable(settings.ec2 ? `EC2, ${settings.ec2.region}` : (settings.program?.name ?? "")),
    Problem: problem && html`<${Message} text=${problem} />`,
    [`${count(failures, "start")} failed`]: failures > 0 && html`<${Message} text=${failure ?? ""} />`,
    "Next try": retry_at && html`<${Ago} at=${retry_at} />`,
  };
  return html`<${Section} key=${name} title=${`Pool ${name}`}>
    <${Facts} facts=${facts} /><${Table} columns=${MACHINES} rows=${machines.slice(0, ROWS)} empty="It has no machine now." isStacked />
  <//>`;
}

async function load() {
  const [{ nodes }, { pools }] = await Promise.all([get(["nodes"]), get(["pools"])]);
  return { nodes: await withAbsences(nodes), pools };
}

export default function Nodes({ query: { match = "", all } }) {
  const matches = ({ name, state, labels }) =>
    [name, state, ...Object.entries(labels).map((label) => label.join("="))].some((text) => text.includes(match));
  return html`<${Heading} title="Nodes" />
    <search class="filters"><${Filter} label="Name, state or label" name="match" isInstant /></search>
    <${Loaded} live=${useLive(load, [], { everyMs: LOAD_EVERY_MS })}>
      ${({ nodes, pools }) => {
        const found = nodes.filter(matches);
        return html`<${Table} columns=${[...COLUMNS, ...roomOf(nodes)]} rows=${all ? found : found.slice(0, ROWS)} empty="No node matches." isStacked />
          ${!all && found.length > ROWS && html`<p class="pages"><a href=${linkWith({ all: true })}>Show all ${count(found.length, "node")}</a></p>`}
          ${pools.map(Pool)}`;
      }}
    <//>`;
}
