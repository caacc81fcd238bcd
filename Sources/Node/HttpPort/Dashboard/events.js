// Shows the suspicious sessions and the recent events. The lists are emptied if they cannot be
// updated: their subjects may have been forgotten.

/** Shows the subject of an event, and below it the application, if the event names one. */
const subjectCell = (subject, app) => (app ? withDetail(subject, `in ${app}`) : subject);

/** Shows the address of an event. A theft has two, and either may be the thief's. */
function parties(event) {
  if (!event.outcome) return event.ip;
  const cell = element("div", event.ip || "unknown");
  cell.append(element("div", `and ${event["other-ip"] || "unknown"}`));
  return cell;
}

// --- Suspicious sessions ---

/** Returns the name of a suspicious event, and its explanation. */
function sign({ kind, reason }) {
  switch (kind) {
    case "two-places": return ["Two places", reason ? `used in turns, last from ${reason}` : "used in turns"];
    case "used-after-end": return ["Reused token", reason === "rotated" ? "an old id" : "an old refresh token"];
    case "mismatch": return ["Mismatch", `differs in: ${reason}`];
    case "ids-guessed": return ["Guessing", "ids that do not exist"];
    default: return [kind, reason];
  }
}

function suspiciousActions({ app = defaultApplication, subject, session }) {
  const actions = element("div", undefined, { class: "buttons" });
  // A subject that is not UTF-8 arrives repaired, and a search for that would find nothing.
  if (subject && !subject.includes("\uFFFD")) {
    actions.append(button("History", async () => {
      await go(searchAddress({ app, subject }));
      byId(byId("past").hidden ? "found" : "past").scrollIntoView({ block: "nearest" });
      byId("history-title").focus();
    }));
  }
  if (session) actions.append(endButton("ended", { app, subject }, session));
  return actions;
}

const suspiciousHeads = ["Sign", "Subject", "Reported", "Address", "Session", ""];
const suspiciousTable = new PagedTable("suspicious", suspiciousHeads, (event) => {
  const [name, detail] = sign(event);
  const title = withDetail(repeated(name, event.count), event.summary ?? detail);
  // A guess has no session, and the subject of its event is a node.
  if (event.kind === "ids-guessed") return [title, "", moment(event.at), event.ip, "", ""];
  return [
    title, subjectCell(event.subject || "–", event.app), moment(event.at), parties(event),
    shortHandle(event.session) || "ended", suspiciousActions(event),
  ];
});

// --- Events ---

const noEvents = "None among the events that the cluster keeps.";
/** The count of `forgotten` is that of its sessions. */
const repeated = (name, count) => (count > 1 && name !== "forgotten" ? `${name} × ${count}` : name);

/** The latest reply, with one list for each kind of events. */
let events = null;

const eventHeads = ["Time", "Event", "Of", "Details", "By", "Address"];
const eventTable = new PagedTable("events", eventHeads, (event) => [
  moment(event.at), repeated(event.kind, event.count), subjectCell(event.subject, event.app),
  event.reason, event.by, event.ip,
]);

byId("events-kind").addEventListener("change", ({ target }) => go(`#/events/${target.value}`));

/** Shows the list `kind`; the first one if there is no such list. */
function chooseEvents(kind) {
  const select = byId("events-kind");
  select.value = kind;
  if (select.selectedIndex < 0) select.selectedIndex = 0;
  eventTable.show([]);
  if (events) showEvents();
}

/** Returns a list of `events`. The default application is named only if there are others. */
function eventsOf(list) {
  const isNamed = hasSeveralApplications() || events[list].some((event) => event.app);
  // Changes are those of the whole cluster, except for an erasure.
  const hasApplication = (event) => list !== "changes" || event.kind === "forgotten";
  return events[list].map((event) =>
    (isNamed && hasApplication(event) ? { app: defaultApplication, ...event } : event));
}

function showEvents() {
  const { missingGroups: missing, unconfirmedGroups: unconfirmed } = events;
  const doubt = [
    missing && `Incomplete: the events of ${counted(missing, "shard group")} could not be read.`,
    unconfirmed && `May be outdated: the events of ${counted(unconfirmed, "shard group")} are from this node's copy.`,
  ].filter(Boolean).join(" ");
  suspiciousTable.show(eventsOf("suspicious"));
  setText("suspicious-count", `${events.suspicious.length || ""}`);
  eventTable.update(eventsOf(byId("events-kind").value));
  for (const { id, items } of [suspiciousTable, eventTable]) {
    const note = items.length === 0 ? noEvents : "";
    byId(`${id}-note`).replaceChildren(doubt ? element("span", doubt, { class: "warning" }) : note);
  }
}

function dropEvents(reason) {
  events = null;
  setText("suspicious-count", "");
  for (const list of [suspiciousTable, eventTable]) {
    list.show([]);
    setText(`${list.id}-note`, `Unknown: ${reason}.`);
  }
}

async function refreshEvents() {
  try {
    events = await ask("dashboard/events");
    showEvents();
  } catch (error) {
    dropEvents(error.message);
  }
}
