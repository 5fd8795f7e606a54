// SPDX-License-Identifier: Apache-2.0
// The dialog that finds a unit or a machine by a part of its name.

/** @import { Child } from "../core/dom.js" */
/** @import { Overview } from "../types.js" */
import { ApiError, asApiError, get } from "../core/api.js";
import { dialogById, h, patch, valueOf } from "../core/dom.js";
import { href } from "../core/route.js";
import { empty } from "./basics.js";
import { icon } from "./icons.js";
import { badge } from "./states.js";

const SHOWN_MAX = 7;

const dialog = dialogById("search");
let controller = new AbortController();
let searching = Promise.resolve();

/**
 * @param {string} pattern
 * @param {Overview} overview
 */
function results(pattern, { units = [], machines = [], matching }) {
  /** @type {(section: "units" | "machines", id: string, name: string, state: string) => Child} */
  const item = (section, id, name, state) =>
    h("li", { key: id }, h("a", { href: href(section, id) }, icon(section), h("span", {}, name), badge(state)));
  if (units.length + machines.length === 0) return empty("No unit or machine matches.");
  return h("ul", {},
    units.slice(0, SHOWN_MAX).map(({ name, state }) => item("units", name, name, state)),
    machines.slice(0, SHOWN_MAX).map(({ id, hostname, state }) => item("machines", id, hostname, state)),
    matching > SHOWN_MAX && h("li", {}, h("a", { href: href("units", "", { pattern }) }, `All ${matching} units`)));
}

/** @param {string} pattern */
async function search(pattern) {
  controller.abort();
  const { signal } = (controller = new AbortController());
  const found = await get("overview", { pattern, list: ["units", "machines"] }, signal).catch(asApiError);
  if (!signal.aborted) draw(found instanceof ApiError ? empty(found.message) : results(pattern, found));
}

/** @param {KeyboardEvent} event */
async function onKey(event) {
  const stops = [...dialog.querySelectorAll("input, a")];
  const at = stops.indexOf(/** @type {Element} */ (event.target));
  const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
  if (step) {
    event.preventDefault();
    /** @type {HTMLElement} */ (stops.at((at + step) % stops.length)).focus();
  } else if (event.key === "Enter" && at === 0) {
    await searching; // The results must be those of the whole text.
    dialog.querySelector("a")?.click();
  }
}

/** @param {Child} content */
function draw(content) {
  const oninput = (/** @type {Event} */ event) => (searching = search(valueOf(event).trim()));
  patch(dialog, [
    h("label", {}, icon("search"), h("input", {
      "aria-label": "Name of a unit or machine", placeholder: "Find a unit or machine",
      autocapitalize: "off", autocomplete: "off", spellcheck: "false", oninput,
    })),
    content,
  ]);
}

export function openSearch() {
  patch(dialog, null);
  draw(null);
  dialog.onkeydown = onKey;
  dialog.onclick = ({ target }) => {
    if (target === dialog || /** @type {Element} */ (target).closest("a")) dialog.close();
  };
  dialog.showModal();
  searching = search("");
}
