// What is known about nodes without contact, or with a fault.

import { get } from "./api.js";

/** Adds to the reason of each disconnected node what `windlass doctor` and the overview say, such as that it is lost. */
export async function withAbsences(nodes) {
  if (!nodes.some(({ state }) => state === "disconnected")) return nodes;
  const { findings } = await get(["cluster", "diagnosis"]);
  const absences = findings.filter(({ kind }) => ["node_lost", "node_disconnected"].includes(kind));
  const summaries = new Map(absences.map(({ node, summary }) => [node, summary]));
  return nodes.map((node) => {
    // Nodes that share a name are called NAME@ID.
    const absence = summaries.get(node.name) ?? summaries.get(`${node.name}@${node.id}`);
    return absence ? { ...node, reason: [absence, node.reason].filter(Boolean).join("; ") } : node;
  });
}

/** The findings of `windlass doctor` about a degraded node, which say since when, and what repairs it. */
export async function faultsOf({ id, name, state }) {
  if (state !== "degraded") return [];
  const { findings } = await get(["cluster", "diagnosis"], { details: true });
  return findings.filter(({ kind, node }) => kind === "node_degraded" && [name, `${name}@${id}`].includes(node));
}
