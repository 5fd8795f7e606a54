// SPDX-License-Identifier: Apache-2.0
// Controls that change a parameter of the address.

/** @import { Route } from "../types.js" */
import { h, valueOf } from "../core/dom.js";
import { hrefWith, setParams } from "../core/route.js";

const TYPING_PAUSE_MS = 200;
const PAGE_SIZE = 200;

let typing = 0;

/**
 * @param {Route} route
 * @param {string} key
 * @param {string} label
 * @param {{whileTyping?: boolean}} [options]  Without it, Enter applies the text.
 */
export function textFilter(route, key, label, { whileTyping = true } = {}) {
  const apply = (/** @type {Event} */ event) => {
    clearTimeout(typing);
    if (valueOf(event).trim() !== (route.params.get(key) ?? "")) setParams({ [key]: valueOf(event).trim() });
  };
  const oninput = (/** @type {Event} */ event) => {
    const input = /** @type {Element} */ (event.target);
    clearTimeout(typing);
    if (whileTyping || valueOf(event) === "") typing = setTimeout(() => input.isConnected && apply(event), TYPING_PAUSE_MS);
  };
  return h("input", {
    key, type: "search", name: key, placeholder: label, "aria-label": label, value: route.params.get(key) ?? "",
    autocapitalize: "off", autocomplete: "off", spellcheck: "false", oninput, onchange: apply,
  });
}

/**
 * @param {Route} route
 * @param {string} key
 * @param {string} label
 * @param {[string, string][]} choices  Values and their texts.
 */
export function choiceFilter(route, key, label, choices) {
  const value = route.params.get(key) ?? "";
  const all = choices.some(([one]) => one === value) ? choices : [...choices, [value, value]];
  const onchange = (/** @type {Event} */ event) => setParams({ [key]: valueOf(event) });
  return h("select", { key, name: key, "aria-label": label, value, onchange },
    all.map(([one, text]) => h("option", { key: one, value: one }, text)));
}

/**
 * Links to the other pages of one of the overview's lists.
 * @param {Route} route
 * @param {number} shown
 * @param {number} total
 */
export function pager(route, shown, total) {
  const offset = Number(route.params.get("offset"));
  return (offset > 0 || shown < total) && h("p.note.pager", {},
    shown > 0 ? `${offset + 1} to ${offset + shown} of ${total}` : `${total} in all`,
    offset > 0 && h("a.button", { key: "previous", href: hrefWith({ offset: Math.max(offset - PAGE_SIZE, 0) || "" }) }, "Previous"),
    offset + shown < total && h("a.button", { key: "next", href: hrefWith({ offset: offset + shown }) }, "Next"));
}
