// The members of the cluster, and what it survives.

import { get } from "../lib/api.js";
import { bytes, count, number, printable } from "../lib/format.js";
import { useLive } from "../lib/live.js";
import { withAbsences } from "../lib/nodes.js";
import { Ago, Facts, Heading, Loaded, Message, NodeState, Section, State, Table } from "../parts/basics.js";
import { html } from "../vendor/preact.js";

/** A voter that falls silent changes nothing in the journal. */
const EVERY_MS = 5000;
/** Beyond this many members, only control nodes are listed. */
const ROWS = 200;

const COLUMNS = [
  ["Member", ({ name, drained }) => html`<b>${name}</b>${drained && html`<small> drained</small>`}`],
  ["State", ({ state, node }) => (state ? html`<${State} state=${state} />` : node && NodeState(node))],
  ["Roles", ({ roles }) => roles.replace(",", ", ")],
  ["Vote", ({ vote }) => vote],
  ["Behind", ({ behind }) => behind, "number"],
  ["Clock ahead", ({ clock_ahead_ms: ms }) => ms !== null && `${number(ms)} ms`, "number"],
  ["Address", ({ address }) => address],
  ["Joined", ({ joined_at }) => html`<${Ago} at=${joined_at} />`],
];

function endpointState({ error, learner, version, leads }) {
  if (error) return "silent";
  if (learner) return "learner";
  if (!version) return "serves";
  return leads ? "leads" : "follows";
}

const ENDPOINTS = [
  ["Endpoint", ({ address }) => printable(address)],
  [
    "State",
    (one) =>
      html`<${State} state=${endpointState(one)} />${one.error && html`<div><small>${printable(one.error)}</small></div>`}`,
  ],
  ["Version", ({ version }) => printable(version ?? "")],
  ["Size", ({ size_bytes }) => size_bytes > 0 && bytes(size_bytes), "number"],
];

const Etcd = ({ outage, warnings, endpoints }) => html`<${Section} title="etcd">
  ${outage && html`<p class="failure"><${Message} text=${outage} /></p>`}
  ${warnings.map((text) => html`<p class="notice"><${Message} text=${text} /></p>`)}
  <${Table} columns=${ENDPOINTS} rows=${endpoints} isStacked />
<//>`;

function Body({ cluster, status, nodes = [] }) {
  const facts = {
    Survives: status.survives,
    Missing: status.missing.length > 0 && status.missing.map((line) => html`<div>${printable(line)}</div>`),
    Restore: status.rehearsal && "a rehearsal: no task starts, and no alert is sent",
    Time: status.time_fault && printable(status.time_fault),
    Journal: status.etcd && printable(status.etcd.address),
    Voters: `${status.members.filter(({ vote }) => vote === "voter").length}${status.changing ? ", which are being changed" : ""}`,
    "This page is from": cluster && `${cluster.node_name}, version ${cluster.version}`,
    Cluster: status.cluster,
    Incarnation: status.incarnation,
    Term: status.term,
    "Journal entries": number(status.applied),
  };
  const listed = status.members.filter(({ roles }) => status.members.length <= ROWS || roles.includes("control"));
  // Only control nodes have a state as members.
  const workerOf = ({ id, roles }) => roles.includes("worker") && nodes.find((node) => node.id === id);
  const rows = listed.map((member) => ({ ...member, node: workerOf(member) }));
  const workers = status.members.length - rows.length;
  return html`<${Facts} facts=${facts} />
    <${Section} title="Members">
      <${Table} columns=${COLUMNS} rows=${rows} isStacked />
      ${workers > 0 && html`<p class="pages"><a href="#/nodes">And ${count(workers, "worker")}</a></p>`}
    <//>
    ${status.etcd && html`<${Etcd} ...${status.etcd} />`}`;
}

export default function Cluster() {
  // Only the members are known during an outage.
  const cluster = useLive(() => get(["cluster"]), [], { isFinal: () => true }).data;
  const nodes = useLive(async () => withAbsences((await get(["nodes"])).nodes), [], { everyMs: EVERY_MS }).data;
  const load = () => get(["cluster", "members"]);
  return html`<${Heading} title="Cluster" />
    <${Loaded} live=${useLive(load, [], { everyMs: EVERY_MS })}>
      ${(status) => html`<${Body} cluster=${cluster} status=${status} nodes=${nodes} />`}
    <//>`;
}
