// Shows the lists of the page: suspicious sessions, the sessions and the history of a subject,
// recent events, and policies. A list about people is emptied if it cannot be updated: they may have
// been forgotten.

// --- Sessions ---

/** The subject of the listed sessions. */
let listedSubject = null;
/** Counts the searches: a late answer to an earlier one must not be shown. */
let searches = 0;
/** Whether the latest search has not been answered yet. */
let isSearching = false;
/** The number of sessions in the message above the list; `null` if it has none. */
let listedCount = null;

/** Puts a smaller line below a text. */
function withDetail(text, detail) {
  const cell = element("div", text);
  if (detail) cell.append(element("small", detail));
  return cell;
}

/** Shows enough of a handle to tell a subject's sessions apart. */
const shortHandle = (handle) => (handle ? element("code", `…${handle.slice(-6)}`, { title: handle }) : "");

/** Asks first: an update may have moved the row just before the click. */
const endButton = (id, subject, handle) => button("End", (pressed) => {
  const question = `End the session ${shortHandle(handle).textContent} of ${subject}?`;
  if (confirm(question)) endSessions(pressed, id, subject, handle);
}, { class: "danger" });

const sessionHeads = ["Logged in", "Last used", "Login from", "Last place", "Agent", "Device", "Policy", "Session", ""];
const sessionTable = new PagedTable("sessions", sessionHeads, (session) => [
  moment(session["logged-in-at"]), moment(session["last-used-at"]), session.ip,
  session["last-place"] ? withDetail(session["last-place"], session["last-ip"]) : session["last-ip"],
  session.agent, session.device, session.policy, shortHandle(session.handle),
  endButton("found", listedSubject, session.handle),
]);

const historyHeads = ["Time", "Event", "Session", "Details", "By", "Address"];
const historyTable = new PagedTable("history", historyHeads, (event) => [
  moment(event.at), event.kind, shortHandle(event.handle), event.reason, event.by, event.ip,
]);

function showOutcome(text, isFailure = false, id = "found") {
  byId(id).className = isFailure ? "bad" : "";
  setText(id, text);
}

function clearSubject() {
  listedCount = null;
  sessionTable.show([]);
  historyTable.show([]);
  byId("end-all").hidden = byId("past").hidden = true;
}

function find(subject) {
  // No sessions of the previous subject may be left that could be ended.
  clearSubject();
  listedSubject = byId("subject").value = subject;
  // Puts the subject into the page's address, so that the page can be shared.
  history.replaceState(null, "", `#${encodeURIComponent(subject)}`);
  showOutcome("Searching …");
  return loadSubject();
}

function refreshSubject() {
  if (listedSubject !== null && !isSearching) loadSubject();
}

/** Updates the sessions and the history. `done` describes the change that precedes this search. */
async function loadSubject(done = "") {
  searches += 1;
  isSearching = true;
  const [subject, search] = [listedSubject, searches];
  const [list, past] = await Promise.allSettled([ask("sessions/list", subject), ask("sessions/history", subject)]);
  if (search !== searches) return;
  isSearching = false;
  if (list.reason) {
    clearSubject();
    // A refused search is not repeated.
    if (list.reason.status < 500) listedSubject = null;
    const effect = done ? "" : " A search changes no session.";
    return showOutcome(`${done}The search failed: ${list.reason.message}.${effect}`, true);
  }
  const found = list.value.sort((a, b) => b["logged-in-at"] - a["logged-in-at"]);
  sessionTable.show(found);
  // The outcome of a button stays until the list changes.
  if (done || found.length !== listedCount) showOutcome(`${done}${counted(found.length, "session")} of ${subject}`);
  listedCount = found.length;
  byId("end-all").textContent = `End all ${found.length}`;
  byId("end-all").hidden = found.length < 2;
  historyTable.update(past.value?.events ?? []);
  setText("history-title", `History of ${subject}`);
  const note = historyTable.items.length === 0 ? noEvents : "";
  setText("history-note", past.reason ? `Unknown: ${past.reason.message}.` : note);
  byId("past").hidden = false;
}

/** Ends a session, or without a `handle` all of `subject`. The element `id` gets the outcome. */
async function endSessions(pressed, id, subject, handle) {
  pressed.disabled = true;
  try {
    const count = await (handle ? ask("sessions/end", handle) : ask("sessions/end-all", subject));
    const done = count === 0 ? "Nothing was left to end. " : `Ended ${counted(count, "session")}. `;
    if (id !== "found") showOutcome(done, false, id);
    await Promise.all([refreshEvents(), subject === listedSubject && loadSubject(done)]);
  } catch (error) {
    const isRefused = error.status < 500 || error.message.includes("nothing was done");
    const advice = "Find the subject again to see what is left.";
    showOutcome(isRefused
      ? `No session of ${subject} was ended: ${error.message}.`
      : `Ending sessions of ${subject} was not confirmed: ${error.message}. ${advice}`, true, id);
    // On a phone the message may be far above the button.
    byId(id).scrollIntoView({ block: "nearest" });
  }
  pressed.disabled = false;
}

byId("end-all").addEventListener("click", ({ target }) => {
  if (confirm(`End all sessions of ${listedSubject}?`)) endSessions(target, "found", listedSubject);
});

byId("find").addEventListener("submit", (event) => {
  event.preventDefault();
  find(byId("subject").value);
});

function findSubjectOfAddress() {
  if (location.hash.length < 2) return;
  try {
    byId("subject").value = decodeURIComponent(location.hash.slice(1));
  } catch {
    return showOutcome("The subject in the page's address is not valid text.", true);
  }
  find(byId("subject").value);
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

function suspiciousActions({ subject, session }) {
  const actions = element("div", undefined, { class: "buttons" });
  // A subject that is not UTF-8 arrives repaired, and a search for that would find nothing.
  if (subject && !subject.includes("\uFFFD")) {
    actions.append(button("History", async () => {
      await find(subject);
      byId(byId("past").hidden ? "found" : "past").scrollIntoView({ block: "nearest" });
      byId("history-title").focus();
    }));
  }
  if (session) actions.append(endButton("ended", subject, session));
  return actions;
}

const suspiciousHeads = ["Sign", "Subject", "Reported", "Address", "Session", ""];
const suspiciousTable = new PagedTable("suspicious", suspiciousHeads, (event) => {
  const [name, detail] = sign(event);
  const title = withDetail(repeated(name, event.count), detail);
  // A guess has no session, and the subject of its event is a node.
  if (event.kind === "ids-guessed") return [title, "", moment(event.at), event.ip, "", ""];
  return [
    title, event.subject || "–", moment(event.at), event.ip, shortHandle(event.session) || "ended",
    suspiciousActions(event),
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
  moment(event.at), repeated(event.kind, event.count), event.subject, event.reason, event.by, event.ip,
]);

byId("events-kind").addEventListener("change", () => {
  eventTable.show([]);
  if (events) showEvents();
});

function showEvents() {
  const { missingGroups: missing, unconfirmedGroups: unconfirmed } = events;
  const doubt = [
    missing && `Incomplete: the events of ${counted(missing, "shard group")} could not be read.`,
    unconfirmed && `May be outdated: the events of ${counted(unconfirmed, "shard group")} are from this node's copy.`,
  ].filter(Boolean).join(" ");
  suspiciousTable.show(events.suspicious);
  eventTable.update(events[byId("events-kind").value]);
  for (const { id, items } of [suspiciousTable, eventTable]) {
    const note = items.length === 0 ? noEvents : "";
    byId(`${id}-note`).replaceChildren(doubt ? element("span", doubt, { class: "warning" }) : note);
  }
}

function dropEvents(reason) {
  events = null;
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

function dropPersonalData(reason) {
  if (!viewer.isOperator) return;
  dropEvents(reason);
  clearSubject();
  if (listedSubject !== null) showOutcome(`Unknown: ${reason}.`);
}

// --- Policies ---

function binding(policy) {
  const parts = [];
  if (policy["ip-bits"] !== "0/0") parts.push(`network ${policy["ip-bits"]}`);
  if (policy.agent !== "off") parts.push(`agent ${policy.agent}`);
  if (policy.proof !== null) parts.push(`key, every ${duration(policy.proof)}`);
  return parts.length > 0 ? `${parts.join(", ")}; else ${policy.mismatch}` : "–";
}

async function refreshPolicies() {
  try {
    const policies = await ask("dashboard/policies");
    const heads = ["Name", "Idle timeout", "Lifetime", "Per subject", "New id after", "Bound to", "Places"];
    table("policies", heads, policies.map((policy) => [
      policy.groups === policy.of
        ? policy.name
        : element("span", `${policy.name} (only in ${policy.groups} of ${policy.of} groups)`,
          { class: "warning" }),
      duration(policy.idle), duration(policy.ttl), policy.max ?? "–", duration(policy.rotate),
      binding(policy), policy.places ?? "–",
    ]));
    setText("policies-note", policies.length === 0 ? "None. 'holdfast policy set' adds one." : "");
  } catch (error) {
    setText("policies-note", `Not up to date: ${error.message}.`);
  }
}

// --- Roles ---

/** Offers only what the role allows: each refused request would count as a denial. */
function showRole(isOperator) {
  byId("find").hidden = !isOperator;
  byId("events-kind").hidden = !isOperator;
  byId("find-note").hidden = isOperator;
  if (isOperator) return findSubjectOfAddress();
  for (const id of ["suspicious-note", "find-note", "events-note"]) setText(id, "Only for the role 'operator'.");
}
