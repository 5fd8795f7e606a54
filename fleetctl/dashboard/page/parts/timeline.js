// SPDX-License-Identifier: Apache-2.0
/** @import { ClusterEvent, Params } from "../types.js" */
import { get } from "../core/api.js";
import { h } from "../core/dom.js";
import { stamp } from "../core/format.js";
import { groupBy } from "../core/groups.js";
import { Resource } from "../core/resource.js";
import { detail, empty, loaded, machineLink, time, unitLink } from "./basics.js";
import { toneOf } from "./states.js";

// The parts of a reason that differ between the repeats of one event.
const COUNTERS = /\b(run \d+|[\d.]+ ?(times?|ms|s|min|h))\b/g;

/**
 * The latest events, the newest first.
 * @param {Params} params  Those of GET /events.
 * @returns {Resource<ClusterEvent[]>}
 */
export function eventsResource(params) {
  return new Resource(async (signal) => (await get("events", params, signal)).events.reverse());
}

/** @typedef {ClusterEvent & {times: number, firstAt: number}} FoldedEvent */

/**
 * Keeps the newest of equal events, and counts the others. Each change of a user stays an event of its own.
 * @param {ClusterEvent[]} events  The newest first.
 * @returns {FoldedEvent[]}
 */
export function foldEvents(events) {
  return groupBy(events, ({ number, kind, problem, unit, machineID, user, reason }) =>
    JSON.stringify(user ? number : [kind, problem, unit, machineID, reason?.replace(COUNTERS, "")]))
    .map((group) => ({ ...group[0], times: group.length, firstAt: Math.min(...group.map(({ at }) => at)) }));
}

/** @param {FoldedEvent} event */
export function eventRepeats({ times, firstAt }) {
  return times > 1 && h("span.tag", {}, `${times} times since ${stamp(firstAt)}`);
}

/** @param {ClusterEvent} event */
export function eventKind({ kind, severity }) {
  return h("span.kind", { "data-tone": toneOf(severity) }, kind);
}

/** @param {ClusterEvent} event */
export function eventSubject(event) {
  const machine = machineLink(event);
  return [event.unit && unitLink(event.unit), event.unit && machine && h("span.muted", {}, " on "), machine];
}

/** @param {ClusterEvent} event */
export function eventText({ problem, reason }) {
  return [problem, reason].filter(Boolean).join(": ");
}

/**
 * @param {Resource<ClusterEvent[]>} resource
 * @param {number} [shown]  The most items, after folding.
 */
export function timeline(resource, shown) {
  return loaded(resource, (events) => events.length === 0 ? empty("No events.") :
    h("ol.items.timeline", {}, foldEvents(events).slice(0, shown).map((event) =>
      h("li", { key: event.number },
        h("div", {}, eventKind(event), " ", eventSubject(event), eventRepeats(event), detail(eventText(event))),
        time(event.at)))));
}
