// SPDX-License-Identifier: Apache-2.0
/** @import { ClusterEvent, Params } from "../types.js" */
import { get } from "../core/api.js";
import { h } from "../core/dom.js";
import { Resource } from "../core/resource.js";
import { detail, empty, loaded, machineLink, time, unitLink } from "./basics.js";
import { toneOf } from "./states.js";

/**
 * The latest events, the newest first.
 * @param {Params} params  Those of GET /events.
 * @returns {Resource<ClusterEvent[]>}
 */
export function eventsResource(params) {
  return new Resource(async (signal) => (await get("events", params, signal)).events.reverse());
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

/** @param {Resource<ClusterEvent[]>} resource */
export function timeline(resource) {
  return loaded(resource, (events) => events.length === 0 ? empty("No events.") :
    h("ol.items.timeline", {}, events.map((event) =>
      h("li", { key: event.number },
        h("div", {}, eventKind(event), " ", eventSubject(event), detail(eventText(event))),
        time(event.at)))));
}
