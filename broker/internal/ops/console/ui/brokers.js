// Brokers, their disks and the leaders of Raft groups.

import { BrokerError, request } from "./api.js";
import { h } from "./dom.js";
import { bytes, count } from "./format.js";
import { poll } from "./poll.js";
import { badge, hint, notice, table } from "./widgets.js";

/** @import { Broker, Check, Cluster, RaftGroup } from "./types.js" */

/** @param {AbortSignal} signal */
export function brokersPage(signal) {
  const load = () => Promise.all([loadCluster(signal), request("readyz", signal)]);
  return [h("h1", {}, "Brokers"), poll(signal, load, ([cluster, { checks }]) => render(cluster, checks)).element];
}

/**
 * @param {AbortSignal} signal
 * @returns {Promise<Cluster | undefined>} Undefined on a standalone broker and without permission.
 */
async function loadCluster(signal) {
  try {
    return await request("v1/cluster", signal);
  } catch (error) {
    if (error instanceof BrokerError && (error.code === "forbidden" || error.code === "not_found")) {
      return undefined;
    }
    throw error;
  }
}

/**
 * @param {Cluster | undefined} cluster
 * @param {Check[]} checks
 */
function render(cluster, checks) {
  const readiness = [h("h2", {}, "Readiness of this broker"), checkTable(checks)];
  if (!cluster) {
    const reason = checks.some((c) => c.name === "cluster")
      ? "You need permission to read the cluster to see its brokers, leaders and disks."
      : "This broker is not part of a cluster.";
    return [notice("muted", reason), ...readiness];
  }
  const leaders = cluster.groups?.length ? [h("h2", {}, "Leaders"), leaderTable(cluster.groups)] : [];
  return [cluster.problem && notice("bad", cluster.problem), brokerTable(cluster.brokers ?? []), ...leaders, ...readiness];
}

/** @param {Broker[]} brokers */
function brokerTable(brokers) {
  return table("Brokers", brokers, [
    { title: "Broker", cell: (b) => h("strong", {}, b.node) },
    { title: "Status", cell: brokerStatus },
    { title: "Address", cell: (b) => b.client ?? "–" },
    { title: "Zone", cell: (b) => b.zone ?? "–" },
    { title: "Version", cell: (b) => b.version ?? "–" },
    { title: "Leads", numeric: true, cell: (b) => count(b.leads) },
    { title: "Replicas", numeric: true, cell: (b) => count(b.replicas) },
    { title: "Clients", numeric: true, cell: (b) => (b.up && b.facts ? count(b.facts.clients) : "–") },
    { title: "Disk", cell: diskUsage },
  ]);
}

/** @param {Broker} broker */
function brokerStatus(broker) {
  if (!broker.up) {
    return badge("bad", "down");
  }
  if (broker.draining) {
    return badge("warn", "draining");
  }
  return broker.in_sync ? badge("good", "in sync") : badge("warn", "catching up");
}

/** @param {Broker} broker */
function diskUsage(broker) {
  const { total, free = 0, problem } = broker.facts?.disk ?? {};
  if (!total) {
    return problem ?? "–";
  }
  const meter = h("meter", { "aria-label": "Disk usage", value: (1 - free / total).toFixed(2), low: "0.8", high: "0.9", optimum: "0" });
  return h("div", { class: "row" }, meter, `${bytes(free)} free of ${bytes(total)}`, problem && h("span", { class: "bad" }, problem));
}

/** @param {RaftGroup[]} groups */
function leaderTable(groups) {
  return table("Leaders", groups, [
    { title: "Raft group", cell: (g) => (g.group === 0 ? "metadata" : String(g.group)) },
    { title: "Leader", cell: (g) => g.leader ?? badge("bad", "no leader") },
    { title: "Term", cell: (g) => String(g.term) },
    { title: "Replicas", cell: (g) => h("div", {}, ...(g.members ?? []).map(replicaBadge)) },
  ]);
}

/** @param {{node: string, up: boolean, caught_up: boolean}} replica */
function replicaBadge({ node, up, caught_up }) {
  if (!up) {
    return badge("bad", `${node}: down`);
  }
  return caught_up ? badge("good", node) : badge("warn", `${node}: behind`);
}

/** @param {Check[]} checks */
function checkTable(checks) {
  return table("Readiness", checks, [
    { title: "Check", cell: (c) => c.name },
    { title: "Status", cell: (c) => (c.ready ? badge("good", "ready") : badge("bad", "not ready")) },
    { title: "Details", cell: (c) => hint(c.message ?? "–") },
  ]);
}
