// Builds the page's elements, formats numbers, and sends requests. Text from the cluster is always
// inserted as text, never as markup.
"use strict";

const byId = (id) => document.getElementById(id);

function element(tag, text, attributes = {}) {
  const created = document.createElement(tag);
  if (text !== undefined) created.textContent = text;
  for (const [name, value] of Object.entries(attributes)) created.setAttribute(name, value);
  return created;
}

function button(text, action, attributes = {}) {
  const created = element("button", text, { type: "button", ...attributes });
  created.addEventListener("click", () => action(created));
  return created;
}

/** Changes a text only if it differs: screen readers announce each change of a status. */
function setText(id, text) {
  if (byId(id).textContent !== text) byId(id).textContent = text;
}

/** Fills a table. The last cell of a short row spans the rest. On a phone each row is a card. */
function table(id, heads, rows) {
  const head = element("tr", undefined, { class: "head" });
  head.append(...heads.map((text) => element("th", text, { scope: "col" })));
  const body = rows.map((cells) => {
    const row = element("tr");
    cells.forEach((cell, index) => {
      const created = element("td");
      created.append(cell ?? "");
      if (index > 0) created.dataset.label = heads[index];
      row.append(created);
    });
    if (cells.length < heads.length) row.lastChild.colSpan = heads.length - cells.length + 1;
    return row;
  });
  byId(id).replaceChildren(...(rows.length > 0 ? [head, ...body] : []));
}

/** A table that shows its items in pages. Its buttons are in the element `ID-pages`. */
class PagedTable {
  static pageSize = 10;

  constructor(id, heads, row) {
    Object.assign(this, { id, heads, row, items: [], page: 0 });
    this.position = element("span");
    this.buttons = [["Previous", -1], ["Next", 1]].map(([text, step]) =>
      button(text, () => this.show(this.items, this.page + step)));
    byId(`${id}-pages`).append(this.buttons[0], this.position, this.buttons[1]);
    this.show([]);
  }

  show(items, page = this.page) {
    const size = PagedTable.pageSize;
    const last = Math.max(0, Math.ceil(items.length / size) - 1);
    this.items = items;
    this.page = Math.max(0, Math.min(page, last));
    const start = this.page * size;
    const shown = items.slice(start, start + size);
    // New rows would lose the focus and the selection.
    const drawn = JSON.stringify(shown);
    if (drawn !== this.drawn) table(this.id, this.heads, shown.map(this.row));
    this.drawn = drawn;
    this.position.textContent = `${start + 1}–${start + shown.length} of ${items.length}`;
    this.buttons[0].disabled = this.page === 0;
    this.buttons[1].disabled = this.page === last;
    byId(`${this.id}-pages`).hidden = last === 0;
  }

  /** Shows a newer list. While somebody reads older pages, new items wait, so that they move no row.
   * An item that is gone or changed always goes: its subject may have been forgotten. */
  update(items) {
    if (this.page === 0) return this.show(items);
    const known = new Set(this.items.map((item) => JSON.stringify(item)));
    const kept = items.filter((item) => known.has(JSON.stringify(item)));
    this.show(kept.length > 0 ? kept : items);
  }
}

const series = (index) => `var(--series-${index % 7})`;

// --- Numbers. `null` is a figure that is not known; it must never look like 0. ---

function compact(number) {
  if (number === null || Number.isNaN(number)) return "–";
  if (number >= 1e6) return `${+(number / 1e6).toFixed(1)} M`;
  if (number >= 1e4) return `${+(number / 1e3).toFixed(1)} k`;
  if (number > 0 && number < 0.1) return "< 0.1";
  return `${+number.toFixed(number >= 10 ? 0 : 1)}`;
}

function size(bytes) {
  if (bytes === null) return "–";
  const units = ["B", "KiB", "MiB", "GiB", "TiB"];
  let unit = 0;
  while (bytes >= 1024 && unit < units.length - 1) {
    bytes /= 1024;
    unit += 1;
  }
  return `${bytes >= 10 || unit === 0 ? bytes.toFixed(0) : bytes.toFixed(1)}\u00a0${units[unit]}`;
}

/** Formats a setting without rounding it: 840 is "14 min", and 90 is "90 s". */
function duration(seconds) {
  if (seconds === null) return "–";
  const [length, unit] = [[86400, "d"], [3600, "h"], [60, "min"]]
    .find(([length]) => seconds > 0 && seconds % length === 0) ?? [1, "s"];
  return `${seconds / length} ${unit}`;
}

const milliseconds = (value) => (value === null ? "–" : `${compact(value)}\u00a0ms`);
const counted = (count, noun) => `${count} ${noun}${count === 1 ? "" : "s"}`;
const clock = (time) => new Date(time).toLocaleTimeString("en-GB");

/** Formats a time in the browser's zone, as 2030-01-31 14:05:09. */
function moment(time) {
  return time === null ? "–" : `${new Date(time).toLocaleDateString("sv-SE")} ${clock(time)}`;
}

// --- Requests ---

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
