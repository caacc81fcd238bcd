// Sends requests to the node that serves the page.

/** Longer than a node takes to give up a request. */
const requestTimeout = 5000;

/** Returns the JSON at `path`, by POST if there is a `body`. An error has the reply's `status`. */
async function ask(path, body) {
  // Leaves out a name and password in the page's own address: fetch refuses them.
  const address = new URL(path, location.origin + location.pathname);
  const options = { signal: AbortSignal.timeout(requestTimeout), cache: "no-store" };
  if (body !== undefined) {
    const headers = { "X-Holdfast": "dashboard", "Content-Type": "text/plain; charset=utf-8" };
    Object.assign(options, { method: "POST", headers, body });
  }
  const answer = await fetch(address, options).catch(() => {
    throw new Error("the node does not answer");
  });
  if (answer.ok) return answer.json();
  const reason = (await answer.text()).trim().slice(0, 300) || `status ${answer.status}`;
  throw Object.assign(new Error(reason), { status: answer.status });
}
