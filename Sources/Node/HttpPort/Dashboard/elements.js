// Builds the page's elements. Text from the cluster is always inserted as text, never as markup.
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

/** Puts a smaller line below a text. */
function withDetail(text, detail) {
  const cell = element("div", text);
  if (detail) cell.append(element("small", detail));
  return cell;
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
  /** Fewer rows on a phone, where each is a card. */
  static pageSize = matchMedia("(max-width: 40rem)").matches ? 5 : 10;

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
