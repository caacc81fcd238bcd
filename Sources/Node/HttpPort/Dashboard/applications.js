// Shows the applications and the databases, with what they store.

const defaultApplication = "default";
/** The percentage of its limit from which an application needs attention, as a node's memory does. */
const nearlyFull = 90;

/** The latest list of applications and databases; `null` if the last request failed. */
let usage = null;
/** The names in the latest list. They outlast a failure, so that a search keeps its choice. */
let applicationNames = [defaultApplication];

const hasSeveralApplications = () => applicationNames.length > 1;

/** Returns the percentage of its limit that an application uses on the fullest node; 0 without a limit. */
const usedShare = (app) => (app["max-memory"] > 0 ? Math.floor((100 * app["fullest-node"]) / app["max-memory"]) : 0);

/** Formats numbers with their runs joined, as "0, 3–15". The order stays: clients start in the first. */
function ranges(numbers) {
  const runs = [];
  for (const number of numbers) {
    if (runs.at(-1)?.at(-1) === number - 1) runs.at(-1).push(number);
    else runs.push([number]);
  }
  return runs.map((run) => (run.length > 2 ? `${run[0]}–${run.at(-1)}` : run.join(", "))).join(", ");
}

function limitCell(app) {
  if (app["max-memory"] === 0) return "none";
  const share = usedShare(app);
  const cell = element("div", undefined, { class: share >= nearlyFull ? "limit warning" : "limit" });
  const bar = element("i");
  bar.style.setProperty("--share", `${Math.min(share, 100)}%`);
  cell.append(bar, `${size(app["fullest-node"])} of ${size(app["max-memory"])}, ${share}\u00a0%`);
  return cell;
}

const databaseTable = new PagedTable("databases", ["Database", "Application", "Keys", "Memory"], (each) =>
  [each.database, each.app, exact(each.keys), size(each.memory)]);

/** The latest rules for session keys. */
let keyRules = [];

/** Counts as the overview does: with the session keys. */
const sessionsOf = (app) =>
  keyRules.filter((rule) => app.databases.includes(rule.database)).reduce((sum, rule) => sum + rule.keys, app.sessions);

const applicationHeads = ["Application", "Databases", "Sessions", "Keys", "Memory", "Limit per node"];
const applicationTable = new PagedTable("applications", applicationHeads, (app) => [
  app.name, ranges(app.databases) || "none", exact(sessionsOf(app)), exact(app.keys), size(app.memory), limitCell(app),
]);

function dropApplications(reason) {
  usage = null;
  for (const list of [applicationTable, databaseTable]) {
    list.show([]);
    setText(`${list.id}-note`, `Unknown: ${reason}.`);
  }
}

async function refreshApplications() {
  try {
    usage = await ask("dashboard/apps");
  } catch (error) {
    return dropApplications(error.message);
  }
  applicationNames = usage.apps.map((app) => app.name);
  applicationTable.show(usage.apps);
  databaseTable.show(usage.databases);
  setText("applications-note", hasSeveralApplications() ? "" : "'holdfast apps add' adds another one.");
  setText("databases-note", usage.databases.length === 0 ? "No database has keys." : "");
}

const ruleTable = new PagedTable("rules", ["Prefix", "Database", "Keys", "Logins", "Logouts", "Prevented", "Note"], (rule) => [
  rule.prefix === "*" ? "recognized or attached" : rule.prefix, rule.database, exact(rule.keys), exact(rule.logins ?? 0), exact(rule.logouts ?? 0),
  exact(rule.prevented), rule.warning ? element("span", rule.warning, { class: "warning" }) : "",
]);

async function refreshRules() {
  try {
    keyRules = await ask("dashboard/rules");
    if (usage) applicationTable.show(usage.apps);
    ruleTable.show(keyRules);
    setText("rules-note", keyRules.length === 0 ? "No key counts as a session yet." : "");
  } catch (error) {
    ruleTable.show([]);
    setText("rules-note", `Unknown: ${error.message}.`);
  }
}
