// SPDX-License-Identifier: Apache-2.0
// Keeps words whole. A browser would break a name at each hyphen, and an overlong one at any letter. Here, a word breaks
// only if it is longer than its line, and then after punctuation. style.css has the rules for the elements.

const WORD_MAX = 48; // A longer word does not widen its column to its whole length.
const FRAGILE = /[-/?|]\S|\S{20}/;
const AFTER_PUNCTUATION = /(?<=[-/.,:;=&?@_|])(?=[^-/.,:;=&?@_|])/;
const HASH = /[^-/.,:;=&?@_|]{41}/; // It has no place to break, and does not fit on a phone.

/** @param {string} text */
export function hasFragileWord(text) {
  return FRAGILE.test(text);
}

/** @param {string} word */
function wordElement(word) {
  const element = document.createElement("fleet-word");
  element.classList.toggle("long", word.length > WORD_MAX);
  element.classList.toggle("hash", HASH.test(word));
  for (const piece of word.split(AFTER_PUNCTUATION)) {
    if (element.hasChildNodes()) element.append(document.createElement("wbr"));
    element.append(piece);
  }
  return element;
}

/**
 * Fills an element with a text.
 * @param {Element} element
 * @param {string} text
 */
export function setWords(element, text) {
  if (element.textContent === text) return;
  element.replaceChildren(...text.split(/(\s+)/).map((word) => (hasFragileWord(word) ? wordElement(word) : word)));
  element.normalize();
}

/** @type {WeakMap<Element, number>} The width that a stacked table had with columns. */
const widths = new WeakMap();

/** Stacks the cells of each table whose words do not fit into columns. */
export function fitTables() {
  for (const table of document.querySelectorAll("table")) {
    const available = table.parentElement?.clientWidth ?? 0;
    if (available < (widths.get(table) ?? 0)) continue;
    table.toggleAttribute("data-stacked", false);
    const isTooWide = table.offsetWidth > available + 1;
    widths.set(table, isTooWide ? table.offsetWidth - 1 : 0);
    table.toggleAttribute("data-stacked", isTooWide);
  }
}
