// Starts the page and keeps it up to date: asks for the reports of the nodes every two seconds, and
// for the lists every ten.

const interval = 2000;
/** The milliseconds between updates of applications, policies, events and sessions. */
const listInterval = 10000;
/** After this time without a report, the page asks the nodes for what it has missed. */
const gapMax = 15000;

/** The node that serves the page, the other nodes' addresses, the zones, and the user's role. */
let viewer = null;
/** The latest reports, and their time. */
let latest = null;
let listsUpdatedAt = 0;

const isStale = () => document.body.classList.contains("stale");

function showCharts() {
  // A hidden chart has no width.
  if (latest && !byId("page-overview").hidden) drawCharts(latest.cluster.nodes, latest.at);
}

function showReports() {
  const { cluster, at } = latest;
  const all = cluster.nodes.map((node) => ratesAt(node.name, at));
  showHealth(cluster, all);
  showTiles(cluster, all);
  showZones(cluster);
  showCharts();
  showNodes(cluster, all);
  showGroups(cluster);
  showAttempts(cluster);
}

/** Empties the lists about people, who may have been forgotten since. */
function dropPersonalData(reason) {
  if (!viewer.isOperator && !viewer.supports) return;
  dropEvents(reason);
  clearSubject();
  if (listedOwner !== null) showOutcome(`Unknown: ${reason}.`);
}

/** Marks everything as outdated: the page knows nothing of the cluster without its own node. */
function showNoContact(error) {
  const state = error.status ? error.message : "does not answer";
  showNoVerdict(state);
  document.body.classList.add("stale");
  if (!latest) return;
  dropPersonalData(error.message);
  dropApplications(error.message);
  listsUpdatedAt = 0;
  showTiles({ nodes: [], sessions: null }, []);
  byId("zones").replaceChildren();
  showUnknownNodes(latest.cluster.nodes, state);
}

/** Offers only what the role allows. */
function showRole({ isOperator, supports }) {
  byId("find").hidden = !isOperator && !supports;
  byId("events-kind").hidden = !isOperator;
  byId("tabs").hidden = Boolean(supports);
  if (supports) {
    applicationNames = [supports];
    offerApplications(supports);
    showVerdict("", supports === defaultApplication ? "Support" : `Support for ${supports}`, []);
  } else if (!isOperator) {
    for (const id of ["suspicious-note", "events-note"]) setText(id, "Only for the role 'operator'.");
    setText("find-note", "Only for the roles 'operator' and 'support'.");
  }
}

/** Reads the zones again, since a reload of the configuration can change them. */
async function refreshZones() {
  // If the node does not answer, its next report fails too, and the verdict shows that.
  viewer.zones = (await ask("dashboard/viewer").catch(() => viewer)).zones;
}

async function refreshLists() {
  refreshZones();
  refreshPolicies();
  refreshRules();
  if (viewer.isOperator) refreshEvents();
  await refreshApplications();
  // The verdict, the tiles, the search and the events all depend on the applications.
  offerApplications();
  refreshSubject();
  if (!isStale()) showReports();
  if (events) showEvents();
}

async function update() {
  if (!viewer) {
    viewer = await ask("dashboard/viewer");
    showRole(viewer);
    showPage();
  }
  // That role sees nothing of the cluster.
  if (viewer.supports) return document.hidden ? dropPersonalData("the page was hidden") : refreshSubject();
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
  document.body.classList.remove("stale");
  showReports();
  const isDue = at - listsUpdatedAt >= listInterval;
  if (!isDue) return;
  // A page that nobody sees need not make the node read events.
  if (document.hidden && listsUpdatedAt > 0) return dropPersonalData("the page was hidden");
  listsUpdatedAt = at;
  refreshLists();
}

async function refresh() {
  await update().catch(showNoContact);
  setTimeout(refresh, viewer?.supports ? listInterval : interval);
}

addEventListener("resize", showCharts);
offerApplications();
showPage();
refresh();
