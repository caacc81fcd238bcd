// Shows the nodes, by zone, and the shard groups that they hold. Only a node that does not answer
// is red.

/** Returns a node's state, and its class. */
function stateOf(node, { level, reasons }) {
  if (node.member === false) return [node.state, "soft"];
  if (!node.up) return [node.state, "bad"];
  if (node.state !== "up") return [node.state, "warning"];
  if (level === "down") return ["up, no leader", "warning"];
  const hasReason = reasons.some((reason) => reason.startsWith(`${node.name}: `));
  return hasReason ? ["up, cut off", "warning"] : ["up", "good"];
}

function certificate(seconds) {
  if (seconds === null) return "–";
  if (seconds <= 0) return element("span", "expired", { class: "bad" });
  const days = Math.floor(seconds / 86400);
  // The threshold of the alert HoldfastCertificateExpires.
  return element("span", counted(days, "day"), days < 21 ? { class: "warning" } : {});
}

function showNodes(cluster, all) {
  const heads = [
    "Node", "State", "Leads", "Behind", "Requests/s", "Read p99", "Write p99", "Sync p99", "Memory",
    "Data", "Disk free", "Clients", "Certificate", "Release",
  ];
  const hasLeader = cluster.groups.some((group) => group.leader !== null);
  const row = (node) => {
    const [text, className] = stateOf(node, cluster.verdict);
    const state = element("span", text, { class: className });
    if (node.member === false || !node.up) return [node.name, state];
    const rate = (key) => all[cluster.nodes.indexOf(node)]?.[key] ?? null;
    const limit = node.memoryBytesMax > 0 ? ` of ${size(node.memoryBytesMax)}` : "";
    return [
      node.name, state, node.leads, hasLeader ? node.behind : "–", compact(rate("requests")),
      milliseconds(rate("read")), milliseconds(rate("write")), milliseconds(rate("sync")),
      size(node.residentBytes), size(node.memoryBytes) + limit, size(node.diskFreeBytes),
      node.clients, certificate(node.certificateSeconds), node.version,
    ];
  };
  table("nodes", heads, zonesOf(cluster.nodes).flatMap((zone) =>
    [...(zone.title ? [[zoneHeading(zone)]] : []), ...zone.nodes.map(row)]));
}

/** Lists the nodes of the last report when the node that serves the page is in `state`. */
function showUnknownNodes(nodes, state) {
  table("nodes", ["Node", "State"], nodes.map(({ name }) =>
    [name, name === viewer.node ? element("span", state, { class: "bad" }) : "unknown"]));
  byId("groups").replaceChildren(element("p", "unknown"));
}

/** Shows a grid with a row for each node. Its columns wrap, since there may be hundreds of groups. */
function showGroups(cluster) {
  const nodes = zonesOf(cluster.nodes).flatMap((zone) => zone.nodes).filter((node) => node.member);
  const column = (head, cells) => {
    const created = element("div");
    created.append(head, ...cells);
    return created;
  };
  const name = (node) => {
    const zone = zoneOf(node);
    return element("span", zone ? `${node.name} (${zone})` : node.name, node.up ? {} : { class: "bad" });
  };
  const mark = (group, node) => {
    const [symbol, role] = group.leader === node.name ? ["★", "leads"]
      : group.voters.includes(node.name) ? ["●", "votes"]
      : group.learners.includes(node.name) ? ["○", "has a copy"] : ["·", "has no copy"];
    const title = `group ${group.group}: ${node.name} ${role}`;
    if (symbol === "·") return element("span", symbol, { title });
    if (node.up) return element("span", symbol, { title, class: "good" });
    return element("span", "✕", { title: `${title}, but does not answer`, class: "bad" });
  };
  const blocks = [];
  for (let first = 0; first < cluster.groups.length; first += 12) {
    const block = element("div");
    block.append(column(element("span", "group"), nodes.map(name)));
    for (const group of cluster.groups.slice(first, first + 12)) {
      const attributes = group.leader === null ? { class: "bad", title: "no leader answers" } : {};
      block.append(column(element("span", group.group, attributes), nodes.map((node) => mark(group, node))));
    }
    blocks.push(block);
  }
  byId("groups").replaceChildren(...blocks);
}
