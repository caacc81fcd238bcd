// Shows the lists of the page: the sessions of a subject, recent events, and policies.

// --- Sessions ---

/** The subject of the listed sessions. */
let listedSubject = null;
/** Counts the searches: a late answer to an earlier one must not be shown. */
let searches = 0;

const sessionHeads = ["Logged in", "Last used", "Address", "Agent", "Device", "Policy", ""];
const sessionTable = new PagedTable("sessions", sessionHeads, (session) => {
  const button = element("button", "End", { class: "danger", type: "button" });
  button.addEventListener("click", () => endSessions(button, "sessions/end", session.handle));
  return [
    moment(session["logged-in-at"]), moment(session["last-used-at"]), session.ip, session.agent,
    session.device, session.policy, button,
  ];
});

function showOutcome(text, isFailure = false) {
  byId("found").className = isFailure ? "bad" : "";
  byId("found").textContent = text;
}

/** Lists the sessions of `subject`. `done` describes the change that precedes this search. */
async function find(subject, done = "") {
  searches += 1;
  const search = searches;
  const page = done ? sessionTable.page : 0;
  // No sessions of the previous subject may be left that could be ended. After a change the list
  // stays, so that the page does not jump.
  const clear = () => {
    sessionTable.show([]);
    byId("end-all").hidden = true;
  };
  if (!done) clear();
  listedSubject = subject;
  showOutcome(`${done}Searching …`);
  try {
    const found = await ask("sessions/list", subject);
    if (search !== searches) return;
    found.sort((a, b) => b["logged-in-at"] - a["logged-in-at"]);
    sessionTable.show(found, page);
    showOutcome(`${done}${counted(found.length, "session")} of ${subject}`);
    byId("end-all").textContent = `End all ${found.length}`;
    byId("end-all").hidden = found.length < 2;
  } catch (error) {
    if (search !== searches) return;
    clear();
    const effect = done ? "" : " A search changes no session.";
    showOutcome(`${done}The search failed: ${error.message}.${effect}`, true);
  }
}

async function endSessions(button, path, target) {
  const [subject, search] = [listedSubject, searches];
  button.disabled = true;
  try {
    const count = await ask(path, target);
    const done = count === 0 ? "Nothing was left to end. " : `Ended ${counted(count, "session")}. `;
    if (subject === listedSubject) await find(subject, done);
  } catch (error) {
    const isRefused = error.status < 500 || error.message.includes("nothing was done");
    const advice = "Find the subject again to see what is left.";
    showOutcome(isRefused
      ? `No session of ${subject} was ended: ${error.message}.`
      : `Ending sessions of ${subject} was not confirmed: ${error.message}. ${advice}`, true);
    // On a phone the message may be far above the button.
    if (search === searches) byId("found").scrollIntoView({ block: "nearest" });
  }
  button.disabled = false;
}

byId("end-all").addEventListener("click", ({ target }) => {
  if (confirm(`End all sessions of ${listedSubject}?`)) {
    endSessions(target, "sessions/end-all", listedSubject);
  }
});

byId("find").addEventListener("submit", (event) => {
  event.preventDefault();
  const subject = byId("subject").value;
  // Puts the subject into the page's address, so that the page can be shared.
  history.replaceState(null, "", `#${encodeURIComponent(subject)}`);
  find(subject);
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

// --- Events ---

/** The latest reply, with one list for each kind of events. */
let events = null;

const eventHeads = ["Time", "Event", "Of", "Details", "By", "Address"];
const eventTable = new PagedTable("events", eventHeads, (event) => [
  moment(event.at), event.count > 1 ? `${event.kind} × ${event.count}` : event.kind, event.subject,
  event.reason, event.by, event.ip,
]);

byId("events-kind").addEventListener("change", ({ target }) =>
  eventTable.show(events?.[target.value] ?? [], 0));

/** Updates the events, which come from the copies of the node that serves the page. */
async function refreshEvents(cluster) {
  const members = cluster.nodes.filter((node) => node.member).length;
  const isPartial = cluster.groups.some((group) => group.voters.length + group.learners.length < members);
  try {
    events = await ask("dashboard/events");
    const list = events[byId("events-kind").value];
    // Rows must not move while somebody reads older pages.
    if (eventTable.page === 0) eventTable.show(list);
    let note = list.length === 0 ? "None among the events that the cluster keeps." : "";
    if (isPartial) note = "Only those of this node's groups. 'holdfast session events' shows all.";
    if (!events.complete) note = "The node is still reading the events; newer ones are missing.";
    if (cluster.sessions === null) note = "The node may not have all events now.";
    setText("events-note", note);
  } catch (error) {
    setText("events-note", `Not up to date: ${error.message}.`);
  }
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
    const heads = ["Name", "Idle timeout", "Lifetime", "Per subject", "New id after", "Bound to"];
    table("policies", heads, policies.map((policy) => [
      policy.groups === policy.of
        ? policy.name
        : element("span", `${policy.name} (only in ${policy.groups} of ${policy.of} groups)`,
          { class: "warning" }),
      duration(policy.idle), duration(policy.ttl), policy.max ?? "–", duration(policy.rotate),
      binding(policy),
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
  for (const id of ["find-note", "events-note"]) setText(id, "Only for the role 'operator'.");
}
