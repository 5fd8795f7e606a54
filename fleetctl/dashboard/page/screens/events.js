// SPDX-License-Identifier: Apache-2.0
// What has happened in the cluster, the newest first.

/** @import { Context, Screen } from "../types.js" */
/** @import { FoldedEvent } from "../parts/timeline.js" */
import { h } from "../core/dom.js";
import { dateTime, stamp } from "../core/format.js";
import { hrefWith, pickParams } from "../core/route.js";
import { detail, empty, heading, loaded, table } from "../parts/basics.js";
import { choiceFilter, textFilter } from "../parts/filters.js";
import { eventKind, eventRepeats, eventsResource, eventSubject, eventText, foldEvents } from "../parts/timeline.js";

const PAGE_SIZE = 200;
/** @type {[string, string][]} */
const SEVERITIES = [["", "All severities"], ["warning", "Warnings and errors"], ["error", "Errors"]];
const KINDS = ["unit", "rollout", "run", "problem", "machine", "reboot", "leader", "voter", "setting", "credential", "certificate"];

/** @param {FoldedEvent[]} events */
function eventTable(events) {
  return table(events, ({ number }) => number, [
    { title: "Time", class: "stamp", cell: ({ at }) => stamp(at) },
    { title: "Event", class: "wide tight", cell: eventKind },
    {
      title: "Subject",
      cell: (event) => [h("div.narrow", {}, eventKind(event)), eventSubject(event), eventRepeats(event), detail(eventText(event))],
    },
    { title: "By", class: "wide fifth", cell: ({ user }) => h("span.muted", {}, user) },
  ]);
}

/**
 * @param {Context} context
 * @returns {Screen}
 */
export function eventsScreen({ route }) {
  const { unit = "", ...query } = pickParams(route, "unit", "kind", "severity", "machineID", "until");
  const routine = unit || query.kind || route.params.get("routine") ? "" : "no";
  const events = eventsResource({ ...query, routine, unit: /^[^.*?[]+$/.test(unit) ? `*${unit}*` : unit, last: PAGE_SIZE });
  /** @type {[string, string][]} */
  const kinds = KINDS.map((kind) => [kind, `${kind}.*`]);
  return {
    query: { list: "machines" },
    resources: () => [events],
    view({ machines = [] }) {
      /** @type {[string, string][]} */
      const hosts = machines.map(({ id, hostname }) => [id, hostname]);
      return [
        heading("Events", {
          below: query.until ? `Until ${dateTime(Number(query.until))}.` : "The newest first.",
          actions: [
            textFilter(route, "unit", "Unit or pattern"),
            choiceFilter(route, "machineID", "Machine", [["", "All machines"], ...hosts]),
            choiceFilter(route, "kind", "Kind", [["", "All kinds"], ...kinds]),
            choiceFilter(route, "severity", "Severity", SEVERITIES),
            !unit && !query.kind &&
              choiceFilter(route, "routine", "Routine of add-ons", [["", "Without routine"], ["yes", "With routine"]]),
            choiceFilter(route, "repeats", "Repeats", [["", "Repeats folded"], ["all", "Every event"]]),
          ],
        }),
        h("div.card", {}, loaded(events, (list) => {
          const oldest = list[PAGE_SIZE - 1];
          // The older page repeats the last millisecond, unless that is all that this page has.
          const until = oldest && (oldest.at === list[0]?.at ? oldest.at - 1 : oldest.at);
          const rows = route.params.get("repeats") ? list.flatMap((event) => foldEvents([event])) : foldEvents(list);
          return [
            list.length > 0 ? eventTable(rows) : empty("No event matches."),
            (until || query.until) && h("p.note.pager", {},
              query.until && h("a.button", { key: "newest", href: hrefWith({ until: "" }) }, "Newest"),
              until && h("a.button", { key: "older", href: hrefWith({ until }) }, "Older")),
          ];
        })),
      ];
    },
  };
}
