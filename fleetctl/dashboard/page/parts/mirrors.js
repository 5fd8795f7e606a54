// SPDX-License-Identifier: Apache-2.0
// The mirrors of sticky units: "fleetctl list-mirrors".

/** @import { Column } from "./basics.js" */
/** @import { Mirror, Mirrors } from "../types.js" */
import { ApiError, get } from "../core/api.js";
import { h } from "../core/dom.js";
import { duration } from "../core/format.js";
import { Resource } from "../core/resource.js";
import { card, command, detail, loaded, machineLink, note, table, time, unitLink } from "./basics.js";

const ROWS_MAX = 12;
const PAGE_SIZE = 1000;

/**
 * An older fleetd has no mirrors.
 * @param {string} [unit]
 * @returns {Resource<Mirrors>}
 */
export function mirrorsResource(unit = "") {
  return new Resource((signal) => get("mirrors", { unit, pageSize: PAGE_SIZE }, signal).catch((error) => {
    if (error instanceof ApiError && error.status === 404) return {};
    throw error;
  }), { maxAgeMs: 3000, cause: () => null });
}

/** @param {Mirror} mirror */
function copyCell({ mirror, mirrorID, state, hasCopy, copyUnknown, ageSeconds, fault }) {
  const withoutAge = hasCopy || copyUnknown ? "of unknown age" : "no copy yet";
  const age = ageSeconds !== null ? `${duration(ageSeconds * 1000)} old` : withoutAge;
  const without = state === "none" || state === "replicated" ? state : "none yet";
  return [mirrorID ? [machineLink({ machineID: mirrorID, hostname: mirror }), `, ${age}`] : without, detail(fault)];
}

/** @param {Mirror} mirror */
function costCell({ state, failover, lossSeconds, reason }) {
  if (failover === "replicated") return "is covered by other instances";
  if (state === "replicated") return ["waits for its home", detail(reason)];
  if (failover === "automatic") return lossSeconds === null ? "fails over" : `fails over, and loses at most ${lossSeconds} s`;
  return failover === "manual" ? ["waits for a person", detail(reason)] : "waits for its home";
}

/**
 * Mirrors with a fault come first, units without a mirror later, and units that other instances cover last.
 * @param {Mirror} mirror
 */
function rank({ state, failover }) {
  if (failover === "replicated") return 3;
  return state === "none" ? 2 : Number(state === "ready");
}

/** @param {Mirror} mirror */
function backupCell({ notices = [], state: mirrorState }) {
  const backups = notices.filter(({ topic }) => topic === "backup" || topic === "backup.dumps");
  if (backups.length === 0) return mirrorState === "replicated" ? "–" : "never";
  return backups.map(({ topic, state, text, lastGood }) => h("div", { key: topic },
    topic === "backup.dumps" && "dumps ",
    lastGood ? time(lastGood) : h("span", {}, "never"),
    state !== "good" && [h("span.tag", { "data-tone": state === "error" ? "bad" : "warn" }, state), detail(text)]));
}

/**
 * @param {Mirrors} page
 * @param {Column<Mirror>[]} [more]
 */
function mirrorTable({ mirrors = [], nextPageToken }, more = []) {
  return [
    table([...mirrors].sort((a, b) => rank(a) - rank(b)).slice(0, ROWS_MAX), ({ unit }) => unit, [
      { title: "Unit", cell: ({ unit }) => unitLink(unit) },
      { title: "Home", class: "tight", cell: ({ home, homeID }) => machineLink({ machineID: homeID, hostname: home }) },
      { title: "Mirror", class: "short", cell: copyCell },
      { title: "If the home is lost", cell: costCell },
      ...more,
    ]),
    (mirrors.length > ROWS_MAX || nextPageToken) && note("All of them: ", command("fleetctl list-mirrors")),
  ];
}

/**
 * @param {Resource<Mirrors>} resource
 * @param {(unit: string) => boolean} [isShown]
 */
export function mirrorsCard(resource, isShown = () => true) {
  const mirrors = resource.value?.mirrors?.filter(({ unit }) => isShown(unit)) ?? [];
  return mirrors.length > 0 && card("Data", loaded(resource, (page) => mirrorTable({ ...page, mirrors })));
}

/** @param {Mirror[]} mirrors  Those of an application's status, which have their backups. */
export function dataCard(mirrors) {
  return mirrors.length > 0 && card("Data", mirrorTable({ mirrors }, [{ title: "Last backup", class: "short", cell: backupCell }]));
}
