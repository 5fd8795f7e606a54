// SPDX-License-Identifier: Apache-2.0
// The releases of applications: "fleetctl list-releases".

/** @import { Params, Release, Revision, Tone } from "../types.js" */
import { ApiError, get } from "../core/api.js";
import { h } from "../core/dom.js";
import { commitName, userName } from "../core/format.js";
import { Resource } from "../core/resource.js";
import { commaList, detail, empty, loaded, table, time, unitLink } from "./basics.js";
import { readLastError } from "./last-error.js";
import { badge } from "./states.js";

const LEVEL_RECORD = 15;
const PAGE_SIZE = 1000;
const UNITS_SHOWN = 6;
const UNITS_SEARCHED = 8;
const LATE_MS = 2000; // A machine's clock may differ from the leader's.

/** @type {Record<string, Tone>} */
const TONES = { "running": "busy", "paused": "warn", "done": "good", "failed": "bad", "rolled-back": "bad" };
/** @type {Record<string, string>} */
const VERBS = { changed: "Changed", added: "Added", removed: "Removed" };

/**
 * The releases, the newest first. The value is null if the cluster is too old to record them.
 * @param {Params} params  Those of GET /releases.
 * @returns {Resource<Release[] | null>}
 */
export function releasesResource(params) {
  return new Resource(async (signal) => {
    try {
      return (await get("releases", { ...params, pageSize: PAGE_SIZE }, signal)).releases ?? [];
    } catch (error) {
      if (error instanceof ApiError && (await get("level", {}, signal)).level < LEVEL_RECORD) return null;
      throw error;
    }
  });
}

/**
 * What the program of a failed release said last, before its rollout ended. "": nothing is known.
 * @param {Release} release
 * @param {AbortSignal} signal
 */
async function readLastWords({ created, units }, signal) {
  for (const { name, revision } of units.filter(({ change }) => change !== "removed").slice(0, UNITS_SEARCHED)) {
    /** @type {Revision} */
    const { failed: [instance] = [], changed } = await get(`history/${encodeURIComponent(name)}`, { revision }, signal);
    if (!instance || !changed) continue;
    return readLastError(instance, true, signal, { sinceUsec: created * 1000, untilUsec: (changed + LATE_MS) * 1000 });
  }
  return "";
}

/**
 * @param {Resource<Release[] | null>} releases
 * @returns {Resource<{number: number, text: string} | null>} The last words of the newest release, if it has a fault.
 */
export function lastWordsResource(releases) {
  return new Resource(async (signal) => {
    const [newest] = releases.value ?? [];
    return newest && hasFault(newest) ? { number: newest.number, text: await readLastWords(newest, signal) } : null;
  }, { maxAgeMs: 30000, cause: () => `${releases.value?.[0]?.number} ${releases.value?.[0]?.verdict}` });
}

/** @param {Release} release */
function hasFault(release) {
  return verdictTone(release) === "bad" || verdictTone(release) === "warn";
}

/** @param {Release} release */
export function verdictTone({ verdict }) {
  return TONES[verdict] ?? "idle";
}

/**
 * "by ann, commit 1a2b3c4, tag v4"
 * @param {Release} release
 */
export function releaseOrigin(release) {
  const { login, user, commit, tag } = release;
  const facts = [`by ${login || userName(user)}`, commit && `commit ${commitName(release)}`, tag && `tag ${tag}`];
  return facts.filter(Boolean).join(", ");
}

/** @param {Release} release */
export function verdictBadge(release) {
  return badge(release.verdict, verdictTone(release));
}

/**
 * Why a release has failed, or is paused.
 * @param {Release} release
 */
export function verdictReason(release) {
  return hasFault(release) && release.reason &&
    h("span.detail.reason", { "data-tone": verdictTone(release) }, release.reason);
}

/**
 * What the release was for.
 * @param {Release} release
 */
export function releasePurpose({ message, undoes, returnsTo }) {
  if (returnsTo === undefined) return message;
  return [undoes ? `Undoes release ${undoes}` : `Returns to release ${returnsTo}`, message].filter(Boolean).join(": ");
}

/** @param {Release} release */
function changedUnits({ units }) {
  return Object.entries(VERBS).map(([kind, verb]) => {
    const names = units.filter(({ change }) => change === kind).map(({ name }) => name);
    const more = names.length > UNITS_SHOWN && ` and ${names.length - UNITS_SHOWN} more`;
    return names.length > 0 && detail([`${verb} `, commaList(names.slice(0, UNITS_SHOWN).map(unitLink)), more]);
  });
}

/** @param {Release} release */
function releaseCell(release) {
  const { number, tag, undoneBy, restorePoint } = release;
  const purpose = releasePurpose(release);
  return [
    h("span", {}, h("span.strong", {}, `Release ${number}`), purpose && ` · ${purpose}`),
    tag && h("span.tag", {}, `tag ${tag}`),
    restorePoint?.phase === "kept" && h("span.tag", { key: "point" }, "restore point"),
    undoneBy !== undefined && h("span.tag", { key: "undone" }, `undone by ${undoneBy}`),
    verdictReason(release),
    changedUnits(release),
  ];
}

/** @param {Release[]} releases */
function releaseTable(releases) {
  return table(releases, ({ number }) => number, [
    { title: "Verdict", class: "tight", cell: verdictBadge },
    { title: "Release", cell: releaseCell },
    { title: "Commit", class: "tight", cell: (release) => (release.commit ? h("code", {}, commitName(release)) : "–") },
    { title: "By", class: "short", cell: ({ user, login }) => [login || userName(user), detail(login && `as ${userName(user)}`)] },
    { title: "Created", class: "tight number", cell: ({ created }) => time(created) },
  ]);
}

/**
 * @param {Resource<Release[] | null>} resource
 * @param {number} [shown]
 */
export function releaseList(resource, shown) {
  return loaded(resource, (releases) => {
    if (!releases) return empty("Releases are recorded when all hosts run fleet 3.3.0. Until then, see a unit's revisions.");
    return releases.length > 0 ? releaseTable(releases.slice(0, shown)) : empty("No release is recorded.");
  });
}
