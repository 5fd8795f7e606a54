// SPDX-License-Identifier: Apache-2.0
/** @import { Unit } from "../types.js" */
import { h } from "../core/dom.js";
import { href } from "../core/route.js";
import { applicationLink } from "./applications.js";
import { detail, machineLink, table, unitLink } from "./basics.js";
import { badge, squares, toneOf, withError } from "./states.js";

/**
 * Each label links to all units that have it.
 * @param {Unit} unit
 */
export function labelTags({ labels = {} }) {
  return Object.entries(labels).map(([key, value]) =>
    h("a.tag", { key, href: href("units", "", { label: value.includes("%") ? key : `${key}=${value}` }) }, `${key}=${value}`));
}

/** @param {Unit} unit */
export function instanceSummary({ state, instances, wanted, active }) {
  return h("span.instances", {}, wanted > 0 && h("span.figure", {}, `${active} of ${wanted}`),
    squares(withError(instances, toneOf(state) === "bad")));
}

/** @param {Unit} unit */
function nameCell(unit) {
  const { rollout, reason } = unit;
  return [
    h("span.strong", {}, unitLink(unit.name)),
    unit.global && h("span.tag", {}, "global"),
    unit.image && h("span.tag", {}, "container"),
    unit.job && h("span.tag", {}, "job"),
    rollout && h("span.tag", { key: "rollout", "data-tone": toneOf(rollout.state) }, `rollout ${rollout.state}`),
    reason ? h("span.detail.reason", { "data-tone": toneOf(unit.state) }, reason) : detail(unit.description ?? unit.image),
  ];
}

/** @param {Unit} unit  It has no single machine. */
function whereElse({ instanceCount }) {
  return instanceCount > 1 ? "various" : "–";
}

const BY_APPLICATION = {
  key: (/** @type {Unit} */ unit) => unit.applicationID ?? "",
  title: (/** @type {Unit} */ unit) => applicationLink(unit) || "Other units",
};

/** @param {Unit[]} units */
export function unitTable(units) {
  return table(units, (unit) => unit.name, [
    { title: "State", class: "tight", cell: (unit) => badge(unit.state) },
    { title: "Unit", cell: nameCell },
    { title: "Active", class: "tight", cell: instanceSummary },
    { title: "Machine", class: "wide tight", cell: (unit) => machineLink(unit) || h("span.muted", {}, whereElse(unit)) },
    { title: "Restarts", class: "wide tight number", cell: (unit) => unit.restarts || h("span.muted", {}, "–") },
    { title: "Labels", class: "wide labels", cell: labelTags },
  ], units.some((unit) => unit.applicationID) ? BY_APPLICATION : undefined);
}
