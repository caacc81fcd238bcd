// Shows the page that the address's fragment names.
//
//     #/nodes, #/applications, ...     a page; without a fragment, the overview
//     #/events/LIST                    one list of events
//     #/sessions/APPLICATION/SUBJECT   a search

const tabs = [...byId("tabs").children];
const pageOf = (tab) => tab.dataset.page;

const searchAddress = ({ app, subject }) => `#/sessions/${app}/${encodeURIComponent(subject)}`;

/** Returns the name of the page in the address, and the parts after it, still encoded. */
function readAddress() {
  const [, page, ...parts] = location.hash.split("/");
  return tabs.some((tab) => pageOf(tab) === page) ? [page, ...parts] : ["overview"];
}

function findEncoded(app, encodedSubject) {
  let subject;
  try {
    subject = decodeURIComponent(encodedSubject);
  } catch {
    return showOutcome("The subject in the page's address is not valid text.", true);
  }
  return find({ app, subject });
}

/** Shows the page in the address. The result of a search settles when the search has ended. */
function showPage() {
  let [page, ...parts] = readAddress();
  if (viewer?.supports && page !== "sessions") [page, parts] = ["sessions", []];
  const current = tabs.find((tab) => pageOf(tab) === page);
  const focused = document.activeElement;
  for (const tab of tabs) {
    byId(`page-${pageOf(tab)}`).hidden = tab !== current;
    tab.setAttribute("aria-current", tab === current ? "page" : "false");
  }
  if (focused.closest("[hidden]")) current.focus();
  document.title = page === "overview" ? "Holdfast" : `${current.firstChild.textContent} – Holdfast`;
  // The tab leads back to the same search or list.
  if (location.hash) current.setAttribute("href", location.hash);
  showCharts();
  closeSearch();
  if (!viewer) return;
  showOtherNodes();
  // Each request that the role does not allow would count as a denial.
  if (!viewer.isOperator && !viewer.supports) return;
  if (page === "events") chooseEvents(parts[0]);
  const [app, ...subject] = parts;
  if (page === "sessions" && subject.join("")) return findEncoded(app, subject.join("/"));
}

/** Goes to `fragment`, or shows it again. */
function go(fragment) {
  const address = new URL(fragment, location.href);
  if (address.hash !== location.hash) history.pushState(null, "", fragment);
  return showPage();
}

addEventListener("hashchange", showPage);
