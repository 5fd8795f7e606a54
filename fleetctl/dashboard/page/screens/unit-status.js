// SPDX-License-Identifier: Apache-2.0
// The first tab of a unit: why it is in trouble, its rollout, and its instances with their copies.

/** @import { Child } from "../core/dom.js" */
/** @import { Context, Copy, Instance, Overview, Tab } from "../types.js" */
import { h } from "../core/dom.js";
import { Resource } from "../core/resource.js";
import { href } from "../core/route.js";
import { callout, card, detail, empty, loaded, machineLink, table, unitLink } from "../parts/basics.js";
import { pager } from "../parts/filters.js";
import { Journal, journalView, WARNINGS_AND_WORSE } from "../parts/journal.js";
import { rolloutList } from "../parts/progress.js";
import { badge, toneOf } from "../parts/states.js";
import { placementTab } from "./unit-placement.js";

const LINES = 12;
const LINES_READ = 60; // A host before 3.3 counts Podman's events, too.

/** @param {string} state */
function hasCrashed(state) {
  return state === "failed" || state === "flapping";
}

/** @param {Overview} overview */
function crashCause({ units: [unit] = [] }) {
  return `${unit?.state} ${unit?.restarts} ${unit?.reason}`;
}

/**
 * @param {string} name
 * @param {Instance[]} instances
 */
function instanceTable(name, instances) {
  /** @type {(view: (copy: Copy) => Child) => (instance: Instance) => Child} */
  const eachCopy = (view) => (instance) => instance.copies.map((copy) => h("div", { key: copy.machineID }, view(copy)));
  const copies = eachCopy((copy) => [machineLink(copy), copy.copy !== "current" && h("span.tag", {}, copy.copy)]);
  return table(instances, (instance) => `${instance.name} ${instance.machineID}`, [
    { title: "State", class: "tight", cell: (instance) => badge(instance.state) },
    {
      title: "Instance",
      cell: (one) => [one.name === name ? name : unitLink(one.name), instances.length > 1 && detail(one.reason)],
    },
    { title: "Machine", cell: (instance) => (instance.copies.length > 0 ? copies(instance) : machineLink(instance) || "–") },
    { title: "systemd", class: "wide", cell: eachCopy((copy) => `${copy.systemdActiveState} (${copy.systemdSubState})`) },
    { title: "Revision", class: "wide tight number", cell: eachCopy((copy) => copy.revision ?? "–") },
    { title: "Restarts", class: "wide tight number", cell: eachCopy((copy) => copy.restarts ?? "–") },
  ]);
}

/**
 * @param {Context} context
 * @returns {Tab}
 */
export function statusTab(context) {
  const { name } = context.route;
  const placement = placementTab(context);
  const errors = new Resource((signal, { instances }) =>
    new Journal(name, LINES, { lines: LINES, priorities: WARNINGS_AND_WORSE }).read(signal, instances), { cause: crashCause });
  // What a program writes to its standard error has no high priority in the journal, so a crash needs all lines.
  const lastWords = new Resource((signal, { instances: [worst] = [] }) =>
    new Journal(worst?.name ?? name, LINES, { lines: LINES_READ }).read(signal), { cause: crashCause });
  const journalLink = h("a", { href: href("units", name, { tab: "journal" }) }, "Whole journal");
  return {
    resources(unit) {
      if (unit.state === "unplaced") return placement.resources(unit);
      return [hasCrashed(unit.state) ? lastWords : errors];
    },
    view(unit, instances) {
      return [
        unit.reason && callout(toneOf(unit.state), unit.reason),
        unit.state === "unplaced" && placement.view(unit, instances),
        hasCrashed(unit.state) &&
          card("Last lines", loaded(lastWords, (journal) => journalView(journal, "The journal has no lines.")), journalLink),
        unit.rollout && card("Rollout", rolloutList([unit.rollout], () => unit.state === "stuck")),
        card("Instances", [
          instances.length > 0 ? instanceTable(name, instances) : empty("No instances."),
          pager(context.route, instances.length, unit.instanceCount),
        ]),
        unit.state !== "unplaced" && !hasCrashed(unit.state) &&
          card("Last errors", loaded(errors, (journal) => journalView(journal, "No errors or warnings.")), journalLink),
      ];
    },
  };
}
