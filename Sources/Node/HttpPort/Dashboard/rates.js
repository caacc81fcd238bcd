// Turns the counters of the nodes into rates, and keeps those of the last minutes. The counters come
// from the nodes' own histories when the page opens, and then from each report.

/** The time that the charts show, in milliseconds. */
const timeShown = 5 * 60 * 1000;
/** By node name: its samples `{at, counters, rates}`, oldest first. `rates` end at `at`. */
const samples = new Map();

/** The first words of the errors by which the cluster, not the client, is at fault. */
const failureWords = ["UNAVAILABLE", "OVERLOADED", "OOM"];
/** The first words of the replies that only ask for another step, which the client then takes. */
const stepWords = [
  // A library goes to the leader, or sends the script's text.
  "MOVED", "NOSCRIPT",
  // `holdfast` logs in only when asked. It also repeats a change until the cluster is ready for it.
  "NOAUTH", "TRYAGAIN", "NOTLEADER", "INPROGRESS", "NOTCAUGHTUP", "UNKNOWNMEMBER",
];

/** Returns how much each bucket of a histogram has grown since `earlier`. */
function since(now, earlier) {
  const before = new Map(earlier.buckets);
  return now.buckets.map(([end, count]) => [end, count - (before.get(end) ?? 0)]);
}

const total = (buckets) => buckets.reduce((sum, [, count]) => sum + count, 0);

/** Returns the milliseconds that 99 of 100 requests did not exceed. */
function percentile99(buckets) {
  const rank = total(buckets) * 0.99;
  let below = 0;
  for (const [end, count] of buckets) {
    below += count;
    if (count > 0 && below >= rank) return end / 1000;
  }
  return null;
}

/** Returns a node's milliseconds since its start. */
const uptime = (counters) => counters.uptimeMilliseconds;

/** Returns the rates per second between two samples; `null` if the node has restarted. */
function ratesBetween(earlier, later) {
  const [before, now] = [earlier.counters, later.counters];
  const elapsed = later.at - earlier.at;
  if (uptime(now) < uptime(before) || uptime(now) < elapsed) return null;
  // The node's own clock is exact, however long its report was cached or under way.
  const seconds = (uptime(now) - uptime(before)) / 1000;
  const rate = (count) => Math.max(0, count(now) - count(before)) / seconds;
  // A node that has just started replays its log, and counts old events again.
  const events = (kind) =>
    uptime(before) < 10_000 ? null : rate((counters) => counters.events[kind] ?? 0);
  const errors = (isCounted) => rate((counters) =>
    total(Object.entries(counters.errors).filter(([word]) => isCounted(word))));
  return {
    requests: rate((counters) => total(counters.reads.buckets) + total(counters.writes.buckets)),
    failures: errors((word) => failureWords.includes(word)),
    otherErrors: errors((word) => !failureWords.includes(word) && !stepWords.includes(word)),
    ...Object.fromEntries(stepWords.map((step) => [step, errors((word) => word === step)])),
    read: percentile99(since(now.reads, before.reads)),
    write: percentile99(since(now.writes, before.writes)),
    sync: percentile99(since(now.syncs, before.syncs)),
    eventsBefore: total(Object.entries(before.events)),
    logins: events("created"),
    logouts: events("revoked"),
    expired: events("expired"),
    refused: rate((counters) => counters.unknownIDs.total + counters.denials.total),
  };
}

/** Adds a node's counters of the time `at`, which must not be before its last sample. */
function addSample(name, counters, at) {
  if (!samples.has(name)) samples.set(name, []);
  const list = samples.get(name);
  const last = list.at(-1);
  // A node caches reports, so the same one can arrive twice.
  const step = last ? uptime(counters) - uptime(last.counters) : -1;
  if (step >= 0 && step < 500) {
    last.at = at;
    return;
  }
  const sample = { at, counters };
  sample.rates = last ? ratesBetween(last, sample) : null;
  list.push(sample);
  while (list.length > 2 && list[1].at < at - timeShown) list.shift();
}

/** Replaces the samples of `node` by its own history, which ends before its report of time `at`. */
function addHistory(node, history, at) {
  const earlier = history.filter((counters) => uptime(counters) < uptime(node) - 1000);
  if (earlier.length === 0) return;
  const timeOf = (counters) => at - (uptime(node) - uptime(counters));
  // Keeps what the page has seen before a restart of the node.
  const kept = (samples.get(node.name) ?? []).filter((sample) => sample.at < timeOf(earlier[0]) - 1000);
  samples.set(node.name, kept);
  for (const counters of earlier) addSample(node.name, counters, timeOf(counters));
}

/** Returns a node's rates at a time; `null` if they are not known. */
const ratesAt = (name, time) => samples.get(name)?.find((sample) => sample.at >= time)?.rates ?? null;

// --- The rates of several nodes ---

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

/** For events: every node counts those of the whole cluster, but one that catches up counts old
 * ones. So the node counts that was furthest ahead. */
function foremost(all, key) {
  const counting = all.filter((each) => (each?.[key] ?? null) !== null);
  const most = max(counting, "eventsBefore");
  return max(counting.filter((each) => each.eventsBefore === most), key);
}
