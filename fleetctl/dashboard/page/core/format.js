// SPDX-License-Identifier: Apache-2.0
// Numbers, times and command lines as text.

let clockOffsetMs = 0;

/**
 * Ages count from the leader's time, because the browser's clock may differ.
 * @param {number} ms
 */
export function setClusterTime(ms) {
  clockOffsetMs = ms - Date.now();
}

export function clusterTime() {
  return Date.now() + clockOffsetMs;
}

/**
 * @param {number} number
 * @param {string} noun
 */
export function count(number, noun) {
  return `${number} ${noun}${number === 1 ? "" : "s"}`;
}

/** @param {number} ms */
export function duration(ms) {
  const seconds = Math.max(0, Math.floor(ms / 1000));
  if (seconds < 60) return `${seconds} s`;
  if (seconds < 3600) return `${Math.floor(seconds / 60)} min`;
  if (seconds < 2 * 86400) return `${Math.floor(seconds / 3600)} h`;
  return `${Math.floor(seconds / 86400)} days`;
}

/** @param {number} ms  Since 1970. */
export function relativeTime(ms) {
  const ahead = ms - clusterTime();
  return ahead >= 1000 ? `in ${duration(ahead)}` : `${duration(-ahead)} ago`;
}

/**
 * "2026-12-24 18:30:00", in the browser's time zone.
 * @param {number} ms  Since 1970.
 */
export function dateTime(ms) {
  const local = new Date(ms - new Date(ms).getTimezoneOffset() * 60000);
  return Number.isNaN(local.getTime()) ? "" : local.toISOString().slice(0, 19).replace("T", " ");
}

const STAMP = new Intl.DateTimeFormat("en-US", {
  month: "short", day: "2-digit", hour: "2-digit", minute: "2-digit", second: "2-digit", hourCycle: "h23",
});

/**
 * "Dec 24 18:30:00", as in journalctl.
 * @param {number} ms  Since 1970.
 */
export function stamp(ms) {
  return dateTime(ms) && STAMP.format(ms).replace(",", "");
}

/** @param {number} size */
export function bytes(size) {
  const units = ["B", "KiB", "MiB", "GiB", "TiB"];
  const power = Math.min(Math.floor(Math.log2(Math.max(size, 1)) / 10), units.length - 1);
  const value = size / 1024 ** power;
  return `${Number(value.toFixed(value < 100 ? 1 : 0))} ${units[power]}`;
}

/** @param {number} percent  Of one CPU. */
export function cpus(percent) {
  return count(percent / 100, "CPU");
}

/**
 * "registry.example/web:2 (3f9a1c07be52)". A released tag replaces the one in the unit file.
 * @param {{image?: string, imageDigest?: string, release?: string}} container
 */
export function imageName({ image, imageDigest, release }) {
  if (!image || image.includes("@")) return image;
  const name = release ? `${image.replace(/:[^:/]*$/, "")}:${release}` : image;
  return imageDigest ? `${name} (${imageDigest.replace("sha256:", "").slice(0, 12)})` : name;
}

/**
 * "1a2b3c4-dirty". A client can state any text as its commit.
 * @param {{commit?: string, dirty?: boolean}} source
 */
export function commitName({ commit = "", dirty }) {
  return `${/^[0-9a-f]+$/.test(commit) ? commit.slice(0, 7) : commit}${dirty ? "-dirty" : ""}`;
}

/**
 * "Release 7, commit 1a2b3c4-dirty".
 * @param {{releaseNumber?: number, commit?: string, dirty?: boolean}} revision
 */
export function releaseName({ releaseNumber, commit, dirty }) {
  if (!releaseNumber) return "";
  if (!commit) return `Release ${releaseNumber}`;
  return `Release ${releaseNumber}, commit ${commitName({ commit, dirty })}`;
}

/** @param {string} user  As the API has it. */
export function userName(user) {
  return user.replace(/^uid 0 on /, "root on ");
}

/** @param {string} text */
export function sentence(text) {
  return /[.!?]$/.test(text) ? text : `${text}.`;
}

/**
 * The command line for a shell.
 * @param {...string} words
 */
export function fleetctl(...words) {
  const quote = (/** @type {string} */ word) => (/^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`);
  return ["fleetctl", ...words.map(quote)].join(" ");
}

/**
 * The template of an instance; any other name stays as it is.
 * @param {string} name
 */
export function templateOf(name) {
  return name.replace(/@.*\./, "@.");
}

/** @param {string} name */
export function isTemplate(name) {
  return /^[^@]*@\.\w+$/.test(name);
}
