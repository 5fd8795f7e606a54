// SPDX-License-Identifier: Apache-2.0
// The elements that all screens are made of.

/** @import { Child } from "../core/dom.js" */
/** @import { Resource } from "../core/resource.js" */
/** @import { Machine, Placed, Tone } from "../types.js" */
import { h } from "../core/dom.js";
import { dateTime, relativeTime } from "../core/format.js";
import { groupBy } from "../core/groups.js";
import { href } from "../core/route.js";
import { icon } from "./icons.js";

const COPIED_MS = 1500;

/**
 * @param {Child} title
 * @param {{above?: Child, beside?: Child, below?: Child, actions?: Child}} [more]
 */
export function heading(title, { above, beside, below, actions } = {}) {
  return h("header.heading", {},
    h("div", {},
      above && h("p.crumbs", {}, above),
      h("div.title", {}, h("h1", {}, title), beside),
      below && h("p.lead", {}, below)),
    h("div.actions", {}, actions));
}

/**
 * @param {string} title
 * @param {Child} content
 * @param {Child} [aside]  It stands beside the title.
 */
export function card(title, content, aside) {
  return h("section.card", { key: title, "aria-label": title }, h("header", {}, h("h2", {}, title), aside), content);
}

/**
 * @param {string} label
 * @param {readonly {key: string, title: string}[]} items
 * @param {string} chosen
 * @param {(key: string) => string} hrefOf
 */
export function tabs(label, items, chosen, hrefOf) {
  return h("nav.tabs", { "aria-label": label },
    items.map(({ key, title }) => h("a", { href: hrefOf(key), "aria-current": key === chosen && "true" }, title)));
}

/** @param {...Child} text */
export function empty(...text) {
  return h("p.empty", {}, text);
}

/** @param {...Child} text */
export function note(...text) {
  return h("p.note", {}, text);
}

/** @param {...Child} text */
export function emptyCard(...text) {
  return h("div.card", {}, empty(text));
}

/**
 * @param {Tone} tone
 * @param {Child} text
 */
export function callout(tone, text) {
  return h("p.callout", { "data-tone": tone }, icon(tone), h("span", {}, text));
}

/**
 * A second line in a cell or an item.
 * @param {Child} text
 */
export function detail(text) {
  return text && h("span.detail", {}, text);
}

/**
 * @template T
 * @typedef {object} Column
 * @property {string} title
 * @property {(row: T) => Child} cell
 * @property {string} [class]  "wide": only on wide screens; "tight": as narrow as possible; "number".
 * @property {boolean} [isSubject]  By default, it is the first column without a class.
 */

/**
 * @template T
 * @param {T[]} rows
 * @param {(row: T) => string | number} key
 * @param {Column<T>[]} columns
 * @param {{key: (row: T) => string, title: (first: T) => Child}} [groups]
 */
export function table(rows, key, columns, groups) {
  // If the cells are stacked (core/words.js), the row's subject comes first, and each other cell shows its title.
  const subject = columns.find((column) => column.isSubject) ?? columns.find((column) => !column.class);
  const cell = (/** @type {Column<T>} */ column, /** @type {T} */ row) =>
    h("td", { class: column.class, "data-title": column !== subject && column.title }, column.cell(row));
  return h("table", {},
    h("thead", {}, h("tr", {}, columns.map((column) => h("th", { scope: "col", class: column.class }, column.title)))),
    groupBy(rows, (row) => groups?.key(row) ?? "").map((group) => h("tbody", { key: `group ${groups?.key(group[0]) ?? ""}` },
      groups && h("tr", { key: "title" }, h("th", { scope: "rowgroup", colspan: columns.length }, groups.title(group[0]))),
      group.map((row) => h("tr", { key: key(row) }, columns.map((column) => cell(column, row)))))));
}

/**
 * Shows a resource, or why it is missing or outdated.
 * @template T
 * @param {Resource<T>} resource
 * @param {(value: T) => Child} view
 */
export function loaded({ value, error }, view) {
  return [
    error && h("p.note.failure", {}, value === undefined ? "Cannot load this: " : "This may be outdated: ", error),
    value === undefined ? !error && h("p.empty", { "aria-busy": "true" }, "Loading…") : view(value),
  ];
}

/** @param {[string, Child][]} pairs  Those without a value are left out. */
export function facts(pairs) {
  return h("dl.facts", {},
    pairs.map(([name, value]) => value && h("div", { key: name }, h("dt", {}, name), h("dd", {}, value))));
}

/** @param {number | null} ms */
export function time(ms) {
  return ms ? h("span.time", { title: dateTime(ms) }, relativeTime(ms)) : "–";
}

/** @param {string} name */
export function unitLink(name) {
  return h("a.name", { href: href("units", name) }, name);
}

/**
 * @param {Placed} placed
 * @param {{machines?: Machine[]}} [overview]  It has the host name if the item has none.
 */
export function machineLink({ machineID, hostname }, overview) {
  const name = hostname || overview?.machines?.find(({ id }) => id === machineID)?.hostname;
  return machineID && h("a.name", { href: href("machines", machineID) }, name || machineID.slice(0, 8));
}

/**
 * @param {Child[]} items
 * @returns {Child[]}
 */
export function commaList(items) {
  return items.map((item, index) => [index > 0 && ", ", item]);
}

/** @param {MouseEvent} event  Of the button behind a command. */
async function copyCommand(event) {
  const button = /** @type {HTMLElement} */ (event.currentTarget);
  const code = /** @type {Element} */ (button.previousElementSibling);
  try {
    await navigator.clipboard.writeText(code.textContent);
    button.dataset.tone = "good";
    setTimeout(() => delete button.dataset.tone, COPIED_MS);
  } catch {
    getSelection()?.selectAllChildren(code); // Without HTTPS, only loopback addresses have a clipboard.
  }
}

/** @param {string} line */
export function command(line) {
  return h("span.command", {},
    h("code", {}, line),
    h("button", { type: "button", "aria-label": `Copy: ${line}`, title: "Copy", onclick: copyCommand }, icon("copy")));
}

/**
 * @param {string} label
 * @param {() => void} onclick
 */
export function button(label, onclick) {
  return h("button.button", { key: label, type: "button", onclick }, label);
}
