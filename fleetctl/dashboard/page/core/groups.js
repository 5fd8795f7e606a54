// SPDX-License-Identifier: Apache-2.0

/**
 * Puts items with the same key together. Groups are in the order of their first items.
 * @template T
 * @param {T[]} items
 * @param {(item: T) => string} keyOf
 * @returns {[T, ...T[]][]}
 */
export function groupBy(items, keyOf) {
  /** @type {Map<string, [T, ...T[]]>} */
  const groups = new Map();
  for (const item of items) {
    const group = groups.get(keyOf(item));
    if (group) group.push(item);
    else groups.set(keyOf(item), [item]);
  }
  return [...groups.values()];
}
