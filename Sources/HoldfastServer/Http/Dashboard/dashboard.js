// Asks for the reports of the nodes every two seconds, and shows the verdict, the figures and the
// nodes. A figure that is not known is shown as unknown, never as 0 or as its last value.

const interval = 2000;
/** The milliseconds between updates of policies, events and sessions. */
const listInterval = 10000;
/** After this time without a report, the page asks the nodes for what it has missed. */
const gapMax = 15000;

/** The node that serves the page, the other nodes' addresses, and the role of the user. */
let viewer = null;
/** The latest reports, and their time. */
let latest = null;
/** The latest count of sessions that the leaders gave, and its time. */
let lastCount = null;
let listsUpdatedAt = 0;

// --- The verdict ---

function showVerdict(level, text, reasons) {
  byId("banner").className = level;
  setText("health", text);
  byId("reasons").replaceChildren(...reasons.map((reason) => element("li", reason)));
}

/** Returns the percentage of requests that the cluster could not serve; `null` without requests. */
function failedShare(all) {
  const [failures, requests] = [sum(all, "failures"), sum(all, "requests")];
  return failures || requests ? (100 * failures) / Math.max(failures, requests) : null;
}

function showHealth(cluster, all) {
  let { level, text, reasons } = cluster.verdict;
  const share = failedShare(all);
  // The threshold of the alert HoldfastRequestsFail.
  if (share > 1 && (level === "ok" || level === "warning")) {
    reasons = [`${compact(share)} % of the requests fail`, ...reasons];
    level = "warning";
  }
  const isInDoubt = level === "down" && cluster.nodes.some((node) => !node.up);
  if (isInDoubt) {
    reasons = [...reasons, `If only ${viewer.node} is cut off, the other nodes may still serve.`];
  }
  showVerdict(level, text, reasons);
  byId("others").hidden = !isInDoubt || viewer.others.length === 0;
  setText("source", `Holdfast, as ${viewer.node} saw it at ${clock(latest.at)}`);
}

/** Marks everything as outdated: the page knows nothing of the cluster without its own node. */
function showNoContact(error) {
  const name = viewer?.node ?? "the node";
  const state = error.status ? error.message : "does not answer";
  const reasons = [`${name}, which serves this page: ${state}`, "The cluster may still serve."];
  showVerdict("unknown", `Unknown: no report from ${name}`, reasons);
  document.body.classList.add("stale");
  if (!latest) return;
  dropPersonalData(error.message);
  listsUpdatedAt = 0;
  byId("others").hidden = viewer.others.length === 0;
  setText("source", `Holdfast; the last report is from ${clock(latest.at)}`);
  showTiles({ nodes: [], sessions: null }, []);
  table("nodes", ["Node", "State"], latest.cluster.nodes.map((node) => [
    node.name,
    node.name === name ? element("span", state, { class: "bad" }) : "unknown",
  ]));
  byId("groups").replaceChildren(element("p", "unknown"));
}

function showViewer() {
  const links = viewer.others.map(({ name, host, port }) => {
    const address = new URL(location.origin);
    address.hostname = host.includes(":") ? `[${host}]` : host;
    address.port = port;
    return element("a", name, { href: address });
  });
  byId("others").replaceChildren("Ask another node:", ...links);
  showRole(viewer.isOperator);
}

// --- Figures ---

function showTiles(cluster, all) {
  const members = cluster.nodes.filter((node) => node.member !== false);
  const answering = members.filter((node) => node.up).length;
  const part = answering < members.length ? `at ${answering} of ${members.length} nodes` : "";
  // A node that is cut off sees no events, although they may happen.
  const events = (key) => compact(cluster.verdict?.level === "down" ? null : foremost(all, key));
  const share = failedShare(all);
  const earlier = lastCount ? `${compact(lastCount.sessions)} at ${clock(lastCount.at)}` : "";
  const tiles = [
    cluster.sessions === null
      ? ["unknown", "sessions", earlier] : [compact(cluster.sessions), "sessions", ""],
    [compact(sum(all, "requests")), "requests a second", part],
    [share === null ? "–" : `${compact(share)} %`, "of requests fail", part, share > 1],
    [events("logins"), "logins a second", ""],
    [events("logouts"), "logouts a second", ""],
    [events("expired"), "expired a second", ""],
    [compact(sum(all, "refused")), "refusals a second", part],
  ];
  const prevented = max(members.map((node) => node.events), "revival-prevented");
  if (prevented > 0) tiles.push([compact(prevented), "revivals prevented", ""]);
  byId("tiles").replaceChildren(...tiles.map(([value, name, note, isBad]) => {
    const tile = element("div", undefined, { class: "tile" });
    tile.append(element("b", value, isBad ? { class: "bad" } : {}), element("span", name));
    if (note) tile.append(element("small", note));
    return tile;
  }));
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
  table("nodes", heads, cluster.nodes.map((node, i) => {
    if (node.member === false) return [node.name, node.state];
    if (!node.up) return [node.name, element("span", node.state, { class: "bad" })];
    let state = node.state;
    if (state === "up" && cluster.verdict.level === "down") state = "up, no leader";
    const hasReason = cluster.verdict.reasons.some((reason) => reason.startsWith(`${node.name}: `));
    if (state === "up" && hasReason) state = "up, cut off";
    const rate = (key) => all[i]?.[key] ?? null;
    const limit = node.memoryBytesMax > 0 ? ` of ${size(node.memoryBytesMax)}` : "";
    return [
      node.name, element("span", state, { class: state === "up" ? "good" : "warning" }), node.leads,
      hasLeader ? node.behind : "–", compact(rate("requests")), milliseconds(rate("read")),
      milliseconds(rate("write")), milliseconds(rate("sync")), size(node.residentBytes),
      size(node.memoryBytes) + limit, size(node.diskFreeBytes), node.clients,
      certificate(node.certificateSeconds), node.version,
    ];
  }));
}

/** Shows a grid with a row for each node. Its columns wrap, since there may be hundreds of groups. */
function showGroups(cluster) {
  const nodes = cluster.nodes.filter((node) => node.member);
  const column = (head, cells) => {
    const created = element("div");
    created.append(head, ...cells);
    return created;
  };
  const mark = (group, node, index) => {
    const [symbol, role] = group.leader === node.name ? ["★", "leads"]
      : group.voters.includes(node.name) ? ["●", "votes"]
      : group.learners.includes(node.name) ? ["○", "has a copy"] : ["·", "has no copy"];
    const cell = element("span", symbol, { title: `group ${group.group}: ${node.name} ${role}` });
    if (symbol !== "·") cell.style.color = node.up ? series(index) : "var(--bad)";
    return cell;
  };
  const blocks = [];
  for (let first = 0; first < cluster.groups.length; first += 12) {
    const names = nodes.map((node) => element("span", node.name, node.up ? {} : { class: "bad" }));
    const block = element("div");
    block.append(column(element("span", "group"), names), ...cluster.groups.slice(first, first + 12).map((group) =>
      column(
        element("span", group.group, group.leader === null ? { class: "bad", title: "no leader answers" } : {}),
        nodes.map((node, index) => mark(group, node, index)))));
    blocks.push(block);
  }
  byId("groups").replaceChildren(...blocks);
}

function showAttempts(cluster) {
  const rows = [];
  for (const [key, kind] of [["unknownIDs", "unknown session ids"], ["denials", "denials"]]) {
    const byAddress = new Map();
    for (const node of cluster.nodes) {
      for (const [address, count] of Object.entries(node[key].lastMinute)) {
        byAddress.set(address, (byAddress.get(address) ?? 0) + count);
      }
    }
    const worst = [...byAddress].sort((a, b) => b[1] - a[1]).slice(0, 5)
      .map(([address, count]) => `${address}: ${count}`);
    const count = cluster.nodes.reduce((sum, node) => sum + node[key].total, 0);
    rows.push([kind, count, worst.join(", ") || "none"]);
  }
  table("attempts", ["Kind", "Since the running nodes started", "Last minute, by address"], rows);
}

function showCharts() {
  if (latest) drawCharts(latest.cluster.nodes.map((node) => node.name), latest.at);
}

function show({ cluster, at }) {
  const all = cluster.nodes.map((node) => ratesAt(node.name, at));
  if (cluster.sessions !== null) lastCount = { sessions: cluster.sessions, at };
  document.body.classList.remove("stale");
  showHealth(cluster, all);
  showTiles(cluster, all);
  showCharts();
  showNodes(cluster, all);
  showGroups(cluster);
  showAttempts(cluster);
}

// --- Every two seconds ---

async function update() {
  if (!viewer) {
    viewer = await ask("dashboard/viewer");
    showViewer();
  }
  const hasGap = !latest || Date.now() - latest.at > gapMax;
  // Without the history the charts only start empty.
  const [cluster, history] = await Promise.all([
    ask("cluster"), hasGap ? ask("dashboard/history").catch(() => []) : [],
  ]);
  const at = Date.now();
  for (const node of cluster.nodes.filter((node) => node.up)) {
    addHistory(node, history.find((each) => each.name === node.name)?.samples ?? [], at);
    addSample(node.name, node, at);
  }
  latest = { cluster, at };
  show(latest);
  const isDue = at - listsUpdatedAt >= listInterval;
  if (!isDue) return;
  // A page that nobody sees need not make the node read events.
  if (document.hidden && listsUpdatedAt > 0) return dropPersonalData("the page was hidden");
  listsUpdatedAt = at;
  refreshPolicies();
  if (!viewer.isOperator) return;
  refreshEvents();
  refreshSubject();
}

async function refresh() {
  await update().catch(showNoContact);
  setTimeout(refresh, interval);
}

addEventListener("resize", showCharts);
refresh();
