// Shows the verdict above every page, with what the page knows beyond the nodes' own reasons.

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

/** Replaces the reasons of a lost zone's nodes by one for the zone. */
function reasonsByZone({ nodes, verdict }) {
  const lost = zonesOf(nodes).filter((zone) => zone.isLost);
  const names = (zone) => zone.members.map((node) => node.name);
  const isOfLostZone = (reason) => lost.flatMap(names).some((name) => reason.startsWith(`${name}: `));
  return [
    ...lost.map((zone) => `${zone.title} does not answer: ${names(zone).join(", ")}`),
    ...verdict.reasons.filter((reason) => !isOfLostZone(reason)),
  ];
}

function showHealth(cluster, all) {
  const { level, text } = cluster.verdict;
  const share = failedShare(all);
  // The threshold of the alert HoldfastRequestsFail.
  const isFailing = share > 1 && (level === "ok" || level === "warning");
  const isInDoubt = level === "down" && cluster.nodes.some((node) => !node.up);
  const reasons = [
    isFailing && `${compact(share)} % of the requests fail`,
    ...reasonsByZone(cluster),
    isInDoubt && `If only ${viewer.node} is cut off, the other nodes may still serve.`,
  ].filter(Boolean);
  showVerdict(level === "ok" && reasons.length > 0 ? "warning" : level, text,
    [...reasons, ...cluster.verdict.notes ?? []]);
  byId("others").hidden = !isInDoubt || viewer.others.length === 0;
  setText("source", `Holdfast, as ${viewer.node} saw it at ${clock(latest.at)}`);
}

/** Shows that the node that serves the page is in `state`, and sends no report. */
function showNoVerdict(state) {
  const name = viewer?.node ?? "the node";
  const reasons = [`${name}, which serves this page: ${state}`, "The cluster may still serve."];
  showVerdict("unknown", `Unknown: no report from ${name}`, reasons);
  if (!latest) return;
  byId("others").hidden = viewer.others.length === 0;
  setText("source", `Holdfast; the last report is from ${clock(latest.at)}`);
}

/** Links to the current page at the other nodes. */
function showOtherNodes() {
  const links = viewer.others.map(({ name, host, port }) => {
    const address = new URL(location.origin);
    address.hostname = host.includes(":") ? `[${host}]` : host;
    address.port = port;
    address.hash = location.hash;
    return element("a", name, { href: address });
  });
  byId("others").replaceChildren("Ask another node:", ...links);
}
