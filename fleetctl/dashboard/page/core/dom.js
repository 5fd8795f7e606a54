// SPDX-License-Identifier: Apache-2.0
// Screens describe the page with h(), and patch() changes only what differs. So focus, selection and scroll positions
// survive updates. A string always becomes text, and never markup.

import { hasFragileWord, setWords } from "./words.js";

/**
 * @typedef {Record<string, unknown>} Props  Attributes; also "key", "value", "onEVENT" and "--property".
 * @typedef {{tag: string, props: Props, children: (Described | string)[]}} Described
 * @typedef {Described | string | number | boolean | null | undefined} Leaf
 * @typedef {Leaf | Children} Child
 * @typedef {Child[]} Children
 */

const SVG = "http://www.w3.org/2000/svg";
const WORDS = "fleet-text";

/** @type {WeakMap<Node, Described>} */
const described = new WeakMap();

/**
 * @param {Child} child
 * @returns {(Described | string)[]}
 */
function flatten(child) {
  if (Array.isArray(child)) return child.flatMap(flatten);
  if (typeof child === "number") return [String(child)];
  return child && child !== true ? [child] : [];
}

/**
 * Describes an element. Children that are false, null, undefined or "" are left out.
 * @param {string} tag  It may have classes, as in "p.note".
 * @param {Props} [props]
 * @param {...Child} children
 * @returns {Described}
 */
export function h(tag, props = {}, ...children) {
  return { tag, props, children: flatten(children) };
}

/**
 * @param {HTMLElement} element
 * @param {string} name
 * @param {unknown} value
 */
function setProp(element, name, value) {
  if (name.startsWith("on")) Reflect.set(element, name, value ?? null);
  else if (name.startsWith("--")) element.style.setProperty(name, String(value ?? ""));
  else if (value === undefined || value === false) element.removeAttribute(name);
  else element.setAttribute(name, value === true ? "" : String(value));
}

/**
 * @param {HTMLElement} element
 * @param {Described} wanted
 */
function update(element, wanted) {
  const before = described.get(element)?.props ?? {};
  for (const name of Object.keys({ ...before, ...wanted.props })) {
    if (name !== "key" && name !== "value" && before[name] !== wanted.props[name]) {
      setProp(element, name, wanted.props[name]);
    }
  }
  described.set(element, wanted);
  patch(element, wanted.children);
  if ("value" in wanted.props && element !== document.activeElement) Reflect.set(element, "value", wanted.props.value);
}

/** @param {Described | string} wanted */
function create(wanted) {
  if (typeof wanted === "string") return hasFragileWord(wanted) ? document.createElement(WORDS) : document.createTextNode(wanted);
  const [name = "", ...classes] = wanted.tag.split(".");
  const element = name === "svg" || name === "path" ? document.createElementNS(SVG, name) : document.createElement(name);
  if (classes.length > 0) element.classList.add(...classes);
  return element;
}

/**
 * Nodes of the same identity are reused in their order.
 * @param {Described | string} child
 */
function identity(child) {
  if (typeof child === "string") return hasFragileWord(child) ? WORDS : "";
  return `${child.tag} ${child.props.key ?? ""}`;
}

/**
 * A node that is moved loses the focus and the selection, so its siblings move around it instead.
 * @param {Node} node
 */
function isInUse(node) {
  const selection = getSelection();
  return node.contains(document.activeElement) || (selection?.type === "Range" && node.contains(selection.anchorNode));
}

/**
 * @param {Element} parent
 * @param {ChildNode[]} nodes
 */
function arrange(parent, nodes) {
  let next = parent.firstChild;
  for (const node of nodes) {
    if (node === next || (node.parentNode === parent && isInUse(node))) next = node.nextSibling;
    else parent.insertBefore(node, next);
  }
}

/**
 * Makes the children of an element match a description.
 * @param {Element} parent
 * @param {Child} content
 */
export function patch(parent, content) {
  /** @type {Map<string, ChildNode[]>} */
  const unused = new Map();
  for (let node = parent.lastChild; node; node = node.previousSibling) {
    const before = described.get(node);
    const id = !before && node instanceof Element ? WORDS : identity(before ?? "");
    if (!unused.get(id)?.push(node)) unused.set(id, [node]);
  }
  const nodes = flatten(content).map((wanted) => {
    const node = unused.get(identity(wanted))?.pop() ?? create(wanted);
    if (typeof wanted !== "string") update(/** @type {HTMLElement} */ (node), wanted);
    else if (node instanceof Element) setWords(node, wanted);
    else if (node.nodeValue !== wanted) node.nodeValue = wanted;
    return node;
  });
  for (const node of [...unused.values()].flat()) node.remove();
  arrange(parent, nodes);
}

/** @param {string} id */
export function dialogById(id) {
  return /** @type {HTMLDialogElement} */ (document.getElementById(id));
}

/** @param {Event} event  Of an input or a select. */
export function valueOf(event) {
  return /** @type {HTMLInputElement} */ (event.target).value;
}
