// Shows the reports of the nodes, every two seconds. Text from the cluster is always inserted as
// text, never as markup.
"use strict";

const interval = 2000;
const pointsKept = 150;
/** The previous reports, by node name, and their time. */
let previous = null;
/** By chart: lines of points, by the name of the line. */
const charts = { requests: new Map(), latency: new Map(), logins: new Map() };

/** Leaves out a name and password in the page's own address: fetch refuses them. */
const address = (path) => `${location.origin}/${path}`;

const byId = (id) => document.getElementById(id);

function element(tag, text, attributes = {}) {
  const created = document.createElement(tag);
  if (text !== undefined) created.textContent = text;
  for (const [name, value] of Object.entries(attributes)) created.setAttribute(name, value);
  return created;
}

// --- Numbers ---

function compact(number) {
  if (number === null || Number.isNaN(number)) return "–";
  if (number >= 1e6) return `${(number / 1e6).toFixed(1)} M`;
  if (number >= 1e4) return `${(number / 1e3).toFixed(1)} k`;
  return number >= 10 || Number.isInteger(number) ? number.toFixed(0) : number.toFixed(1);
}

function size(bytes) {
  if (bytes === null) return "–";
  const units = ["B", "KiB", "MiB", "GiB", "TiB"];
  let unit = 0;
  while (bytes >= 1024 && unit < units.length - 1) {
    bytes /= 1024;
    unit += 1;
  }
  return `${bytes >= 10 || unit === 0 ? bytes.toFixed(0) : bytes.toFixed(1)} ${units[unit]}`;
}

function duration(seconds) {
  if (seconds === null) return "–";
  if (seconds < 120) return `${seconds} s`;
  if (seconds < 7200) return `${Math.floor(seconds / 60)} min`;
  if (seconds < 172800) return `${Math.floor(seconds / 3600)} h`;
  return `${Math.floor(seconds / 86400)} days`;
}

const thousandth = (value) => (value === null ? null : value / 1000);
const milliseconds = (micros) => (micros === null ? "–" : `${compact(micros / 1000)} ms`);

/** Returns how much each bucket has grown since `earlier`. */
function since(now, earlier) {
  const before = new Map(earlier ? earlier.buckets : []);
  return now.buckets.map(([end, count]) => [end, count - (before.get(end) ?? 0)]);
}

const total = (buckets) => buckets.reduce((sum, [, count]) => sum + count, 0);

/** Returns the microseconds that 99 of 100 requests did not exceed. */
function percentile99(buckets) {
  const rank = total(buckets) * 0.99;
  let below = 0;
  for (const [end, count] of buckets) {
    below += count;
    if (count > 0 && below >= rank) return end;
  }
  return null;
}

// --- The cluster ---

/** Returns a node's rates per second since the previous report. */
function nodeRates(node, before, seconds) {
  const isSame = before && before.up && node.up && node.uptimeSeconds >= before.uptimeSeconds;
  if (!isSame) return null;
  const reads = since(node.reads, before.reads);
  const writes = since(node.writes, before.writes);
  const events = (kind) => Math.max(0, (node.events[kind] ?? 0) - (before.events[kind] ?? 0));
  return {
    requests: (total(reads) + total(writes)) / seconds,
    read: percentile99(reads),
    write: percentile99(writes),
    sync: percentile99(since(node.syncs, before.syncs)),
    logins: events("created") / seconds,
    logouts: events("revoked") / seconds,
    expired: events("expired") / seconds,
    refused: (node.unknownIDs.total + node.denials.total
      - before.unknownIDs.total - before.denials.total) / seconds,
  };
}

const known = (all, key) =>
  all.map((each) => each?.[key] ?? null).filter((value) => value !== null);

function max(all, key) {
  const values = known(all, key);
  return values.length > 0 ? Math.max(...values) : null;
}

function sum(all, key) {
  const values = known(all, key);
  return values.length > 0 ? values.reduce((sum, value) => sum + value, 0) : null;
}

/** For events: every node counts those of the whole cluster, and a new one counts old ones too. */
function median(all, key) {
  const values = known(all, key).sort((a, b) => a - b);
  return values.length > 0 ? values[Math.floor((values.length - 1) / 2)] : null;
}

function show(cluster) {
  const now = performance.now();
  const seconds = previous ? (now - previous.at) / 1000 : 1;
  const all = cluster.nodes.map((node) =>
    nodeRates(node, previous?.nodes.get(node.name), seconds));
  showHealth(cluster);
  showTiles(cluster, all);
  if (previous) {
    addPoints("requests", cluster.nodes.map((node, i) => [node.name, all[i]?.requests ?? null]));
    addPoints("latency", [
      ["reads", thousandth(max(all, "read"))], ["writes", thousandth(max(all, "write"))],
    ]);
    addPoints("logins", [["logins", median(all, "logins")], ["logouts", median(all, "logouts")]]);
  }
  showNodes(cluster, all);
  showGroups(cluster);
  showAttempts(cluster);
  previous = { at: now, nodes: new Map(cluster.nodes.map((node) => [node.name, node])) };
}

function showHealth(cluster) {
  const leaderless = cluster.groups.filter((group) => group.leader === null).length;
  const problems = cluster.nodes.filter((node) => node.state !== "up")
    .map((node) => `${node.name}: ${node.state}`);
  if (leaderless > 0) problems.unshift(`${leaderless} shard groups have no leader`);
  const health = byId("health");
  health.className = problems.length === 0 ? "good" : "bad";
  const text = problems.length === 0 ? "All nodes are up" : problems.join(" · ");
  if (health.textContent !== text) health.textContent = text;
}

function showTiles(cluster, all) {
  const tiles = [
    [compact(sum(cluster.nodes, "sessions")), "sessions"],
    [compact(median(all, "logins")), "logins a second"],
    [compact(median(all, "logouts")), "logouts a second"],
    [compact(median(all, "expired")), "expired a second"],
    [compact(sum(all, "requests")), "requests a second"],
    [compact(sum(all, "refused")), "refused attempts a second"],
  ];
  byId("tiles").replaceChildren(...tiles.map(([value, name]) => {
    const tile = element("div", undefined, { class: "tile" });
    tile.append(element("b", value), element("span", name));
    return tile;
  }));
}

function table(id, heads, rows) {
  const head = element("tr");
  head.append(...heads.map((text) => element("th", text, { scope: "col" })));
  const body = rows.map((cells) => {
    const row = element("tr");
    row.append(...cells.map((cell) => {
      if (!(cell instanceof Node)) return element("td", cell);
      const created = element("td");
      created.append(cell);
      return created;
    }));
    row.lastChild.colSpan = heads.length - cells.length + 1;
    return row;
  });
  byId(id).replaceChildren(head, ...body);
}

const series = (index) => `var(--series-${index % 7})`;

function showNodes(cluster, all) {
  const heads = [
    "Node", "State", "Leads", "Behind", "Requests/s", "Read p99", "Write p99", "Sync p99", "Memory",
    "Disk free", "Clients", "Certificate", "Release",
  ];
  table("nodes", heads, cluster.nodes.map((node, i) => {
    const state = element("span", node.state, { class: node.state === "up" ? "good" : "bad" });
    if (!node.up) return [node.name, state];
    return [
      node.name, state, node.leads, node.behind, compact(all[i]?.requests ?? null),
      milliseconds(all[i]?.read ?? null), milliseconds(all[i]?.write ?? null),
      milliseconds(all[i]?.sync ?? null), size(node.memoryBytes), size(node.diskFreeBytes),
      node.clients, duration(node.certificateSeconds), node.version,
    ];
  }));
}

function showGroups(cluster) {
  const indexes = new Map(cluster.nodes.map((node, i) => [node.name, i]));
  byId("groups").replaceChildren(...cluster.groups.map((group) => {
    const item = element("li", `${group.group} ${group.leader ?? "no leader"}`);
    if (group.leader === null) item.className = "bad";
    else item.style.borderLeftColor = series(indexes.get(group.leader) ?? 6);
    return item;
  }));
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
  table("attempts", ["Kind", "Since the start", "In the last minute, by address"], rows);
}

// --- Charts ---

function addPoints(chart, values) {
  const lines = charts[chart];
  const names = new Set(values.map(([name]) => name));
  for (const name of [...lines.keys()]) if (!names.has(name)) lines.delete(name);
  for (const [name, value] of values) {
    if (!lines.has(name)) lines.set(name, Array(pointsKept).fill(null));
    const points = lines.get(name);
    points.push(value);
    points.shift();
  }
  draw(chart, lines);
}

function draw(chart, lines) {
  const namespace = "http://www.w3.org/2000/svg";
  const make = (tag, attributes) => {
    const created = document.createElementNS(namespace, tag);
    for (const [name, value] of Object.entries(attributes)) created.setAttribute(name, value);
    return created;
  };
  const top = Math.max(1, ...[...lines.values()].flat().map((value) => value ?? 0)) * 1.1;
  // The first minute fills the whole width.
  const begin = Math.min(...[...lines.values()].map((points) => points.findIndex((value) =>
    value !== null)).filter((index) => index >= 0), pointsKept - 30);
  const svg = make("svg", { viewBox: "0 0 300 100", preserveAspectRatio: "none" });
  svg.setAttribute("aria-hidden", "true");
  for (const share of [0, 0.5, 1]) {
    const y = 99 - share * 98;
    svg.append(make("line", { x1: 0, x2: 300, y1: y, y2: y }));
  }
  const legend = element("div", undefined, { class: "legend" });
  legend.append(element("span", `up to ${compact(top)}`));
  [...lines].forEach(([name, points], index) => {
    // A gap in the figures is a gap in the line.
    let part = [];
    const parts = [part];
    points.forEach((value, i) => {
      const x = ((i - begin) / (pointsKept - 1 - begin)) * 300;
      if (value !== null) part.push(`${x},${99 - (value / top) * 98}`);
      else if (part.length > 0) parts.push(part = []);
    });
    for (const each of parts.filter((each) => each.length > 0)) {
      const line = make("polyline", { points: each.join(" ") });
      line.style.stroke = series(index);
      svg.append(line);
    }
    const latest = points[points.length - 1];
    const entry = element("span");
    const mark = element("i");
    mark.style.background = series(index);
    entry.append(mark, `${name} ${compact(latest)}`);
    legend.append(entry);
  });
  byId(`chart-${chart}`).replaceChildren(svg, legend);
}

// --- Sessions ---

async function send(path, text) {
  const headers = { "X-Holdfast": "dashboard", "Content-Type": "text/plain; charset=utf-8" };
  const answer = await fetch(address(path), { method: "POST", headers, body: text });
  if (!answer.ok) throw new Error((await answer.text()).trim() || `status ${answer.status}`);
  return answer.json();
}

/** Counts the searches: a late answer to an earlier one must not be shown. */
let searches = 0;

async function find(subject) {
  searches += 1;
  const search = searches;
  const all = byId("end-all");
  // If this fails, no sessions of the previous subject may be left that could be ended.
  byId("sessions").replaceChildren();
  all.hidden = true;
  const found = await send("sessions/list", subject);
  if (search !== searches) return;
  const count = found.length === 1 ? "1 session" : `${found.length} sessions`;
  byId("found").textContent = `${count} of ${subject}`;
  const time = (value) => (value === null ? "–" : new Date(value).toLocaleString());
  const rows = found.map((session) => {
    const end = element("button", "End", { class: "danger", type: "button" });
    end.addEventListener("click", () => attempt(async () => {
      await send("sessions/end", session.handle);
      await find(subject);
    }));
    return [
      time(session["logged-in-at"]), time(session["last-used-at"]), session.ip, session.agent,
      session.device, end,
    ];
  });
  const heads = ["Logged in", "Last used", "Address", "Agent", "Device", ""];
  table("sessions", rows.length > 0 ? heads : [], rows);
  all.hidden = found.length === 0;
  all.onclick = () => confirm(`End all sessions of ${subject}?`) && attempt(async () => {
    await send("sessions/end-all", subject);
    await find(subject);
  });
}

async function attempt(action) {
  try {
    await action();
  } catch (error) {
    byId("found").textContent =
      `No confirmation: ${error.message}. Find the subject again to see what is left.`;
  }
}

byId("find").addEventListener("submit", (event) => {
  event.preventDefault();
  const subject = byId("subject").value;
  // Puts the subject into the page's address, so that the page can be shared.
  history.replaceState(null, "", `#${encodeURIComponent(subject)}`);
  attempt(() => find(subject));
});

if (location.hash.length > 1) {
  attempt(() => {
    byId("subject").value = decodeURIComponent(location.hash.slice(1));
    return find(byId("subject").value);
  });
}

// --- Every two seconds ---

async function refresh() {
  try {
    const answer = await fetch(address("cluster"), { signal: AbortSignal.timeout(5000) });
    if (!answer.ok) throw new Error((await answer.text()).trim() || `status ${answer.status}`);
    show(await answer.json());
  } catch (error) {
    const health = byId("health");
    health.className = "bad";
    health.textContent = `The dashboard cannot be updated: ${error.message}`;
  }
  setTimeout(refresh, interval);
}

refresh();
