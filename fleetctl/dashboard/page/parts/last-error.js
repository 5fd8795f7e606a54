// SPDX-License-Identifier: Apache-2.0
// Finds in the journal what a program said before it failed. systemd itself knows only the exit status.

/** @import { JournalPage, JournalValue, Placed } from "../types.js" */
import { post, queryString } from "../core/api.js";
import { fieldText, messageOf } from "./journal.js";

const SEARCHED_LINES = 50;
const WARNINGS = 1 << 4;
const LATE_USEC = 500000; // journald may read a process's last lines after systemd's message about its end.
const TEXT_MAX = 300;
// Standard error has no high priority in the journal, and a stack trace or a farewell often follows the error.
const ERROR = /^(?!\s).*(error|fatal|panic|exception|emerg|fail|cannot|denied|refused)/is;

/** @param {Record<string, JournalValue>} entry */
function isProgramLine(entry) {
  // conmon passes on a container's output under the container's name, and warns under its own.
  const isHelper = entry.SYSLOG_IDENTIFIER === "conmon" || [entry.SYSLOG_IDENTIFIER, entry._COMM].includes("fleet-health");
  return entry._SYSTEMD_UNIT !== "init.scope" && !isHelper && messageOf(entry) !== "";
}

/**
 * @param {Placed & {name: string}} unit
 * @param {boolean} hasExited  Then only the invocation that has failed counts: another one may run by now.
 * @param {AbortSignal} signal
 * @param {{sinceUsec?: number, untilUsec?: number}} [period]
 * @returns {Promise<string>} "": the program has said nothing.
 */
export async function readLastError({ name, machineID }, hasExited, signal, period) {
  /** @type {(machineID: string | undefined, search: object) => Promise<NonNullable<JournalPage["entries"]>>} */
  const read = async (machineID, search) => (await post(`journals${queryString({ past: "yes", machineID })}`,
    { units: [name], lines: SEARCHED_LINES, ...period, ...search }, signal)).entries ?? [];
  const warnings = hasExited ? await read(machineID, { priorities: WARNINGS, fields: "all" }) : [];
  const failure = warnings.filter((entry) => entry.UNIT_RESULT).at(-1);
  const entries = await (failure ?
    read(fieldText(failure._MACHINE_ID), { untilUsec: Number(failure.__REALTIME_TIMESTAMP) + LATE_USEC }) : read(machineID, {}));
  const lines = entries
    .filter(({ _SYSTEMD_INVOCATION_ID: id }) => !failure || !id || id === failure.INVOCATION_ID)
    .filter(isProgramLine).map(messageOf).reverse();
  const text = lines.find((line) => ERROR.test(line)) ?? (failure && lines[0]) ?? "";
  return text.length > TEXT_MAX ? `${text.slice(0, TEXT_MAX)}…` : text;
}
