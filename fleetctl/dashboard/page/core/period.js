// SPDX-License-Identifier: Apache-2.0
// The period that the charts show. All times are milliseconds since 1970.

/** @import { Period } from "../types.js" */
import { clusterTime, stamp } from "./format.js";

export const SCRAPE_MS = 15000; // As in addons/metrics/bin/settings.py.
const MINUTE = 60000;
export const HOUR = 60 * MINUTE;
const DAY = 24 * HOUR;
const POINTS = 240;
const TICKS_MAX = 5;
export const RANGES = new Map([["hour", HOUR], ["day", DAY], ["week", 7 * DAY], ["month", 30 * DAY]]);

/**
 * Both ends are multiples of the step, so that a refresh changes no older point.
 * @param {number} from
 * @param {number} to
 * @returns {Period}
 */
function aligned(from, to, range = "") {
  const step = Math.ceil((to - from) / POINTS / SCRAPE_MS) * SCRAPE_MS;
  return { from: Math.floor(from / step) * step, to: Math.ceil(to / step) * step, step, range };
}

/** @param {string} range  A key of RANGES. */
export function lastPeriod(range) {
  const now = clusterTime();
  return aligned(now - (RANGES.get(range) ?? DAY), now, range);
}

/**
 * Reads the parameter "period": a key of RANGES, or FROM-TO.
 * @param {string} text
 */
export function readPeriod(text) {
  const [from = 0, to = 0] = /^(\d{13})-(\d{13})$/.exec(text)?.slice(1).map(Number) ?? [];
  return from < to ? aligned(from, to) : lastPeriod(RANGES.has(text) ? text : "day");
}

/**
 * The parameter for the surroundings of a moment.
 * @param {Period} period
 * @param {number} at
 */
export function around({ from, to }, at) {
  const half = Math.max(Math.round((to - from) / 16), 2 * MINUTE);
  return `${at - half}-${at + half}`;
}

/**
 * Round times of the browser's zone, for the axis.
 * @param {Period} period
 */
export function ticks({ from, to }) {
  const least = (to - from) / TICKS_MAX;
  const minutes = [1, 2, 5, 15, 30, 60, 120, 360, 720].find((one) => one * MINUTE >= least) ?? Math.ceil(least / DAY) * 1440;
  const found = [];
  for (let count = 0, at = 0; at < to; count++) {
    at = new Date(from).setHours(0, count * minutes, 0, 0);
    if (from < at && at < to) found.push(at);
  }
  return found.map((at) => ({ at, text: stamp(at).endsWith("00:00:00") ? stamp(at).slice(0, 6) : stamp(at).slice(7, 12) }));
}
