// SPDX-License-Identifier: Apache-2.0
// One unit, template or instance: what it is and how it is, above its tabs.

/** @import { Context, Screen, Unit } from "../types.js" */
import { h } from "../core/dom.js";
import { imageName } from "../core/format.js";
import { href } from "../core/route.js";
import { applicationLink } from "../parts/applications.js";
import { card, emptyCard, facts, heading, machineLink, tabs, unitLink } from "../parts/basics.js";
import { unitChanges } from "../parts/changes.js";
import { mirrorsCard, mirrorsResource } from "../parts/mirrors.js";
import { badge } from "../parts/states.js";
import { eventsResource, timeline } from "../parts/timeline.js";
import { instanceSummary, labelTags } from "../parts/unit-table.js";
import { fileTab, revisionsTab } from "./unit-history.js";
import { journalTab } from "./unit-journal.js";
import { placementTab } from "./unit-placement.js";
import { statusTab } from "./unit-status.js";

const TABS = /** @type {const} */ ([
  { key: "", title: "Status", open: statusTab },
  { key: "journal", title: "Journal", open: journalTab },
  { key: "placement", title: "Placement", open: placementTab },
  { key: "revisions", title: "Revisions", open: revisionsTab },
  { key: "file", title: "Unit file", open: fileTab },
]);

/** @param {Unit} unit */
function unitFacts(unit) {
  return facts([
    [unit.wanted > 0 ? "Active" : "Instances", unit.instanceCount > 0 && instanceSummary(unit)],
    ["Machine", unit.global ? "every matching one" : machineLink(unit)],
    ["Image", imageName(unit)],
    ["Revision", unit.revision],
    ["Restarts", unit.restarts > 0 && unit.restarts],
    ["Labels", unit.labels && labelTags(unit)],
  ]);
}

/**
 * @param {Context} context
 * @returns {Screen}
 */
export function unitScreen(context) {
  const { name, params } = context.route;
  const { key: chosen, open } = TABS.find(({ key }) => key === params.get("tab")) ?? TABS[0];
  const events = eventsResource({ unit: name, last: 8 });
  const mirrors = mirrorsResource(name);
  const tab = open(context);
  const above = h("a", { href: href("units") }, "Units");
  return {
    query: { unit: name, list: "units", offset: params.get("offset") ?? "" },
    resources({ units: [unit] = [] }) {
      return [...(unit ? tab.resources(unit) : []), ...(unit && chosen ? [] : [events, mirrors])];
    },
    view({ units: [unit] = [], instances = [] }) {
      if (!unit) {
        return [heading(name, { above }), emptyCard("The cluster has no such unit."), card("Events", timeline(events))];
      }
      return [
        heading(name, {
          above: [above, unit.applicationID && [" / ", applicationLink(unit)], unit.template && [" / ", unitLink(unit.template)]],
          beside: badge(unit.state),
          below: unit.description,
          actions: context.session.allowChanges && unitChanges(unit),
        }),
        unitFacts(unit),
        tabs("Parts of the unit", TABS, chosen, (tab) => href("units", name, { tab })),
        tab.view(unit, instances),
        !chosen && mirrorsCard(mirrors),
        !chosen && card("Events", timeline(events), h("a", { href: href("events", "", { unit: name }) }, "All events")),
      ];
    },
  };
}
