// Shows the main figures of the cluster. A figure that is not known is shown as unknown, never as 0
// or as its last value.

/** The threshold of the alert HoldfastBackupOld, in seconds. */
const backupAgeMax = 3 * 3600;

/** The latest count of sessions that the leaders gave, and its time. */
let lastCount = null;

function tile(value, name, note = "", className = "") {
  const created = element("div", undefined, { class: "tile" });
  created.append(element("b", value, className ? { class: className } : {}), element("span", name));
  if (note) created.append(element("small", note));
  return created;
}

function sessionsTile({ sessions }) {
  if (sessions === null) {
    return tile("unknown", "sessions", lastCount && `${compact(lastCount.sessions)} at ${clock(lastCount.at)}`);
  }
  lastCount = { sessions, at: latest.at };
  return tile(compact(sessions), "sessions");
}

function backupTile({ nodes, sessions }) {
  // A node that is behind has an earlier time.
  const seconds = max(nodes, "lastBackupSeconds");
  // Without leaders, a node that has restarted may not have applied the record of a backup.
  if (!seconds && sessions === null) return tile("unknown", "last backup");
  if (!seconds) return tile("none", "last backup", "", "warning");
  const elapsed = Date.now() / 1000 - seconds;
  const time = moment(seconds * 1000).slice(0, -3);
  return tile(age(elapsed), "last backup", time, elapsed > backupAgeMax ? "warning" : "");
}

function showTiles(cluster, all) {
  const members = cluster.nodes.filter((node) => node.member !== false);
  const answering = members.filter((node) => node.up).length;
  const part = answering < members.length ? `at ${answering} of ${members.length} nodes` : "";
  // A node that is cut off sees no events, although they may happen.
  const events = (key) => compact(cluster.verdict?.level === "down" ? null : foremost(all, key));
  const share = failedShare(all);
  const stored = (key, format) => (usage ? format(sum(usage.apps, key)) : "unknown");
  const prevented = max(members.map((node) => node.events), "revival-prevented");
  byId("tiles").replaceChildren(
    sessionsTile(cluster),
    tile(stored("keys", compact), "keys"),
    tile(stored("memory", size), "of sessions and keys"),
    backupTile(cluster),
    tile(compact(sum(all, "requests")), "requests a second", part),
    tile(share === null ? "–" : `${compact(share)} %`, "of requests fail", part, share > 1 ? "bad" : ""),
    tile(events("logins"), "logins a second"),
    tile(events("logouts"), "logouts a second", prevented > 0 && `${counted(prevented, "late save")} dropped`),
    tile(events("expired"), "expired a second"),
    tile(compact(sum(all, "refused")), "refusals a second", part));
}
