// What is known about nodes without contact.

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
