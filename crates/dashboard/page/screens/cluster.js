// The members of the cluster, and what it survives.

import { get } from "../lib/api.js";
import { number, printable } from "../lib/format.js";
import { useLive } from "../lib/live.js";
import { Ago, Facts, Heading, Loaded, Section, State, Table } from "../parts/basics.js";
import { html } from "../vendor/preact.js";

/** A voter that falls silent changes nothing in the journal. */
const EVERY_MS = 5000;

const COLUMNS = [
  ["Member", ({ name, drained }) => html`<b>${name}</b>${drained && html`<small> drained</small>`}`],
  ["State", ({ state }) => state && html`<${State} state=${state} />`],
  ["Roles", ({ roles }) => roles.replace(",", ", ")],
  ["Vote", ({ vote }) => vote],
  ["Behind", ({ behind }) => behind, "number"],
  ["Clock ahead", ({ clock_ahead_ms: ms }) => ms !== null && `${number(ms)} ms`, "number"],
  ["Address", ({ address }) => address],
  ["Joined", ({ joined_at }) => html`<${Ago} at=${joined_at} />`],
];

function Body({ cluster, status }) {
  const facts = {
    Survives: status.survives,
    Missing: status.missing.length > 0 && status.missing.map((line) => html`<div>${printable(line)}</div>`),
    Journal: status.etcd && printable(status.etcd.address),
    Outage: status.etcd?.outage && printable(status.etcd.outage),
    Voters: status.changing && "are being changed",
    "This page is from": `${cluster.node_name}, version ${cluster.version}`,
    Cluster: cluster.cluster_id,
    Incarnation: status.incarnation,
    Term: status.term,
    "Journal entries": number(status.applied),
  };
  return html`<${Facts} facts=${facts} />
    <${Section} title="Members"><${Table} columns=${COLUMNS} rows=${status.members} isStacked /><//>`;
}

export default function Cluster() {
  const load = () => Promise.all([get(["cluster"]), get(["cluster", "members"])]);
  return html`<${Heading} title="Cluster" />
    <${Loaded} live=${useLive(load, [], { everyMs: EVERY_MS })}>
      ${([cluster, status]) => html`<${Body} cluster=${cluster} status=${status} />`}
    <//>`;
}
