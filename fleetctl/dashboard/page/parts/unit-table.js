// SPDX-License-Identifier: Apache-2.0
/** @import { Column } from "./basics.js" */
/** @import { ApplicationStatus, Unit } from "../types.js" */
import { h } from "../core/dom.js";
import { imageName } from "../core/format.js";
import { href } from "../core/route.js";
import { applicationLink } from "./applications.js";
import { detail, machineLink, table, unitLink } from "./basics.js";
import { badge, squares, toneOf, withError } from "./states.js";

const HOSTS_SHOWN = 3;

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

/**
 * @param {Unit} unit
 * @param {string | undefined} description
 */
function nameCell(unit, description) {
  const { rollout, reason } = unit;
  return [
    h("span.strong", {}, unitLink(unit.name)),
    unit.global && h("span.tag", {}, "global"),
    unit.image && h("span.tag", {}, "container"),
    unit.job && h("span.tag", {}, "job"),
    rollout && h("span.tag", { key: "rollout", "data-tone": toneOf(rollout.state) }, `rollout ${rollout.state}`),
    reason ? h("span.detail.reason", { "data-tone": toneOf(unit.state) }, reason) : detail(description),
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

/**
 * @param {(unit: Unit) => string | undefined} describe
 * @param {(unit: Unit) => string} place  For a unit without a single machine.
 * @returns {Column<Unit>[]}
 */
function columns(describe, place) {
  return [
    { title: "State", class: "tight", cell: (unit) => badge(unit.state) },
    { title: "Unit", cell: (unit) => nameCell(unit, describe(unit)) },
    { title: "Active", class: "tight", cell: instanceSummary },
    { title: "Machine", class: "wide tight", cell: (unit) => machineLink(unit) || h("span.muted", {}, place(unit)) },
    { title: "Restarts", class: "wide tight number", cell: (unit) => unit.restarts || h("span.muted", {}, "–") },
  ];
}

/** @param {Unit[]} units */
export function unitTable(units) {
  return table(units, (unit) => unit.name,
    [...columns((unit) => unit.description ?? unit.image, whereElse), { title: "Labels", class: "wide labels", cell: labelTags }],
    units.some((unit) => unit.applicationID) ? BY_APPLICATION : undefined);
}

/**
 * The units of one application, each with the image that it runs.
 * @param {Unit[]} units
 * @param {ApplicationStatus["services"]} [services]
 */
export function serviceTable(units, services = []) {
  const serviceOf = (/** @type {Unit} */ { name }) => services.find(({ unit }) => unit === name);
  const describe = (/** @type {Unit} */ unit) => (serviceOf(unit)?.built ? "built image" : imageName(unit) ?? unit.description);
  const place = (/** @type {Unit} */ unit) => {
    const hosts = serviceOf(unit)?.hosts ?? [];
    return hosts.length > 0 && hosts.length <= HOSTS_SHOWN ? hosts.join(", ") : whereElse(unit);
  };
  return table(units, (unit) => unit.name, columns(describe, place));
}
