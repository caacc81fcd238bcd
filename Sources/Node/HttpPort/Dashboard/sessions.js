// Finds the sessions and the history of a subject, and ends sessions. An `owner` is `{app, subject}`:
// equal subjects of two applications are different people.

/** The owner of the listed sessions. */
let listedOwner = null;
/** Counts the searches: a late answer to an earlier one must not be shown. */
let searches = 0;
/** Whether the latest search has not been answered yet. */
let isSearching = false;
/** The count and the owner in the message above the list; `null` if it has none. */
let listedSummary = null;
/** Whether the latest search has found a session or an event. If not, the subject may be mistyped. */
let isOwnerKnown = false;
/** How many pages of the history are shown. */
let historyPages = 1;

/** Names the application only if there is a choice. */
const ownerText = ({ app, subject }) =>
  (hasSeveralApplications() || app !== defaultApplication ? `${subject} in ${app}` : subject);

const askSessions = (action, { app }, body) =>
  ask(`${app === defaultApplication && !viewer.supports ? "" : `apps/${app}/`}sessions/${action}`, body);

/** Shows enough of a handle to tell a subject's sessions apart. */
const shortHandle = (handle) => (handle ? element("code", `…${handle.slice(-6)}`, { title: handle }) : "");

/** Asks first: an update may have moved the row just before the click. */
const endButton = (id, owner, handle) => button("End", (pressed) => {
  const question = `End the session ${shortHandle(handle).textContent} of ${ownerText(owner)}?`;
  if (confirm(question)) endSessions(pressed, id, owner, handle);
}, { class: "danger" });

function lastPlace({ places, "last-place": label, "last-ip": address }) {
  const cell = label ? withDetail(label, address) : element("div", address);
  if (places === "two-places") cell.prepend(element("div", "In two places", { class: "bad" }));
  if (places) cell.append(element("small", places === "moved" ? "moved since the login" : "the history has the other"));
  return cell;
}

const sessionHeads = ["Logged in", "Last used", "Login from", "Last place", "Agent", "Device", "Level", "Policy", "Session", ""];
const sessionTable = new PagedTable("sessions", sessionHeads, (session) => [
  moment(session["logged-in-at"]), session.attached ? "–" : moment(session["last-used-at"]), session.ip, lastPlace(session),
  session.agent, session.device, withDetail(session.aal || "–", session.amr), session.attached ? "attached key" : session.policy,
  shortHandle(session.handle), endButton("found", listedOwner, session.handle),
]);

const historyHeads = ["Time", "Event", "Session", "Details", "By", "Address"];
const historyTable = new PagedTable("history", historyHeads, (event) => [
  withDetail(moment(event.at), event.firstAt && `since ${moment(event.firstAt)}`),
  element("span", repeated(nameOf(event), event.count), { class: isSign(event) ? "bad" : "" }),
  shortHandle(event.handle), event.summary ? element("div", event.summary, { class: "incident" }) : event.reason,
  event.by, parties(event),
]);

const isSign = ({ kind, reason }) =>
  ["two-places", "mismatch"].includes(kind) || (kind === "used-after-end" && ["rotated", "refreshed"].includes(reason));

/** One kind stands both for a sign of theft, and for a client that has not noticed its logout. */
const nameOf = (event) =>
  event.kind !== "used-after-end" ? event.kind : isSign(event) ? "old token reused" : "tried after its end";

/** Folds each run of new ids and renewals into one row for each kind and address. Leaves out the end
 * of a session if the summary of a theft reports it. */
function folded(events) {
  const [rows, run] = [[], new Map()];
  const endedByThefts = new Set(events.filter(({ outcome }) => outcome === "ended").map(({ handle }) => handle));
  for (const event of events) {
    if (event.kind === "revoked" && endedByThefts.has(event.handle)) continue;
    const isRoutine = event.kind === "rotated" || (event.kind === "renewed" && event.reason !== "login");
    const key = `${event.kind} ${event.reason} ${event.ip}`;
    if (!isRoutine) run.clear();
    if (run.has(key)) {
      Object.assign(run.get(key), { count: run.get(key).count + 1, firstAt: event.at });
    } else {
      rows.push({ ...event, count: 1 });
      if (isRoutine) run.set(key, rows.at(-1));
    }
  }
  return rows;
}

/** Returns the events of the shown pages, with the last page's `cursor` and `since`. */
async function askHistory(owner) {
  let past = await askSessions("history", owner, owner.subject);
  for (let pages = 1; pages < historyPages && past.cursor; pages += 1) {
    const older = await askSessions(`history?before=${past.cursor}`, owner, owner.subject);
    past = { ...older, events: [...past.events, ...older.events] };
  }
  return past;
}

/** Says how far back the history reaches. */
function historyNote({ events, cursor, since }) {
  if (cursor) return `The newest ${exact(events.length)} events, back to ${moment(events.at(-1).at)}.`;
  const reach = since
    ? `Complete since ${moment(since)}. Of the time before, at most the rare events are left, such as signs of theft.`
    : "Complete: the cluster has dropped no event.";
  return events.length === 0 ? `No events. ${reach}` : reach;
}

/** Quotes the subject, because spaces around it are invisible otherwise. */
function unknownOwnerText({ app, subject }) {
  const advice = subject === subject.trim() ? "Check the spelling." : "It begins or ends with a space.";
  return `Found no session and no event of ${ownerText({ app, subject: `“${subject}”` })}. ${advice}`;
}

function showOutcome(text, isFailure = false, id = "found") {
  byId(id).className = isFailure ? "bad" : "";
  setText(id, text);
}

function clearSubject() {
  listedSummary = null;
  sessionTable.show([]);
  historyTable.show([]);
  byId("end-all").hidden = byId("past").hidden = true;
}

/** Removes the search and its results, and ignores a reply that is under way. */
function closeSearch() {
  clearSubject();
  searches += 1;
  isSearching = false;
  listedOwner = null;
  historyPages = 1;
  showOutcome("");
}

function find(owner) {
  // No sessions of the previous subject may be left that could be ended.
  closeSearch();
  // The name becomes a part of a path, where ".." would lead to the default application.
  if (!/^[a-z0-9][a-z0-9_-]*$/.test(owner.app)) {
    return showOutcome("The application in the page's address is not a valid name.", true);
  }
  listedOwner = owner;
  byId("subject").value = owner.subject;
  offerApplications(owner.app);
  showOutcome("Searching …");
  return loadSubject();
}

/** Fills the choice of applications. It has `chosen` even while the cluster's list is unknown. */
function offerApplications(chosen = byId("application").value) {
  const select = byId("application");
  const names = [...new Set([...applicationNames, chosen])].filter(Boolean);
  // New options would close the open list.
  if (names.join() !== [...select.options].map((option) => option.value).join()) {
    select.replaceChildren(...names.map((name) => element("option", name)));
  }
  select.value = chosen || defaultApplication;
  select.parentElement.hidden = names.length < 2;
}

function refreshSubject() {
  if (listedOwner !== null && !isSearching) loadSubject();
}

/** Updates the sessions and the history. `done` describes the change that precedes this search. */
async function loadSubject(done = "", addsOlder = false) {
  searches += 1;
  isSearching = true;
  const [owner, search] = [listedOwner, searches];
  const [list, past] = await Promise.allSettled([askSessions("list", owner, owner.subject), askHistory(owner)]);
  if (search !== searches) return;
  isSearching = false;
  if (list.reason) {
    clearSubject();
    // A refused search is not repeated.
    if (list.reason.status < 500) listedOwner = null;
    const effect = done ? "" : " A search changes no session.";
    return showOutcome(`${done}The search failed: ${list.reason.message}.${effect}`, true);
  }
  const found = list.value.sort((a, b) => b["logged-in-at"] - a["logged-in-at"]);
  sessionTable.show(found);
  isOwnerKnown = found.length > 0 || past.value?.events.length > 0;
  const isUnknown = !isOwnerKnown && !past.reason;
  // The outcome of a button stays until the list changes.
  const summary = isUnknown ? unknownOwnerText(owner) : `${counted(found.length, "session")} of ${ownerText(owner)}`;
  if (done || summary !== listedSummary) showOutcome(done + summary, isUnknown);
  listedSummary = summary;
  // Also without a session or an event: it ends the trust in the devices, which outlasts both.
  byId("end-all").hidden = false;
  const rows = folded(past.value?.events ?? []);
  if (addsOlder) historyTable.show(rows);
  else historyTable.update(rows);
  setText("history-title", `History of ${ownerText(owner)}`);
  setText("history-note", past.reason ? `Unknown: ${past.reason.message}.` : historyNote(past.value));
  byId("older").hidden = !past.value?.cursor;
  byId("past").hidden = false;
}

/** Ends a session, or without a `handle` all of `owner`. The element `id` gets the outcome. */
async function endSessions(pressed, id, owner, handle) {
  pressed.disabled = true;
  // Read now: another search may finish before the reply.
  const wasKnown = isOwnerKnown;
  try {
    const count = await (handle ? askSessions("end", owner, handle) : askSessions("end-all", owner, owner.subject));
    const ended = count === 0 ? "No session was left to end. " : `Ended ${counted(count, "session")}. `;
    const done = handle ? ended
      : count > 0 || wasKnown ? `${ended}No device is trusted anymore. ` : "Nobody was logged out. ";
    if (id !== "found") showOutcome(done, false, id);
    const isListed = owner.app === listedOwner?.app && owner.subject === listedOwner.subject;
    await Promise.all([viewer.isOperator && refreshEvents(), isListed && loadSubject(done)]);
  } catch (error) {
    const isRefused = error.status < 500 || error.message.includes("nothing was done");
    const advice = "Find the subject again to see what is left.";
    showOutcome(isRefused
      ? `No session of ${ownerText(owner)} was ended: ${error.message}.`
      : `Ending sessions of ${ownerText(owner)} was not confirmed: ${error.message}. ${advice}`, true, id);
    // On a phone the message may be far above the button.
    byId(id).scrollIntoView({ block: "nearest" });
  }
  pressed.disabled = false;
}

byId("end-all").addEventListener("click", ({ target }) => {
  const question = `End all sessions of ${ownerText(listedOwner)}, and the trust in all their devices?`;
  if (confirm(question)) endSessions(target, "found", listedOwner);
});

byId("older").addEventListener("click", () => {
  historyPages += 1;
  loadSubject("", true);
});

byId("find").addEventListener("submit", (event) => {
  event.preventDefault();
  go(searchAddress({ app: byId("application").value, subject: byId("subject").value }));
});
