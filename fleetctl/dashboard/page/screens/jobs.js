// SPDX-License-Identifier: Apache-2.0
// Timers, and the runs of jobs.

/** @import { Overview, Run, Screen, Timer } from "../types.js" */
import { getList } from "../core/api.js";
import { h } from "../core/dom.js";
import { clusterTime, duration } from "../core/format.js";
import { Resource } from "../core/resource.js";
import { href } from "../core/route.js";
import { card, command, detail, empty, heading, loaded, machineLink, note, table, time, unitLink } from "../parts/basics.js";
import { badge } from "../parts/states.js";

const ROWS_MAX = 200;

/**
 * @param {Timer[]} timers
 * @param {Overview} overview
 */
function timerTable(timers, overview) {
  return table(timers, ({ name, machineID }) => `${name} ${machineID}`, [
    { title: "Last run", class: "tight", cell: ({ result }) => badge(result || "none") },
    { title: "Timer", cell: (timer) => [h("span.strong", {}, unitLink(timer.name)), detail(timer.reason)] },
    { title: "Starts", class: "wide", cell: ({ activates }) => unitLink(activates) },
    { title: "Machine", class: "wide", cell: (timer) => machineLink(timer, overview) },
    { title: "Last", class: "wide tight number", cell: ({ last }) => time(last) },
    { title: "Next", class: "tight number", cell: ({ next }) => time(next) },
  ]);
}

/** @param {Run} run */
function runTime({ begin, end, result }) {
  const until = result === "running" ? clusterTime() : end;
  if (!begin || !until) return "–";
  return until - begin < 1000 ? `${Math.max(until - begin, 0)} ms` : duration(until - begin);
}

/** @param {Run} run */
function outputLink({ name, run, begin }) {
  const target = href("units", name, { tab: "journal", run: run || "" });
  return begin !== null && h("a", { href: target, "aria-label": `Output of ${name} ${run || ""}` }, "Output");
}

/**
 * @param {Run[]} runs
 * @param {Overview} overview
 */
function runTable(runs, overview) {
  return table(runs, ({ name, run, machineID }) => `${name} ${run} ${machineID}`, [
    { title: "Result", class: "tight", cell: ({ result }) => badge(result) },
    {
      title: "Job",
      cell: ({ name, run, reason }) =>
        [h("span.strong", {}, unitLink(name)), run ? h("span.muted", {}, ` #${run}`) : "", detail(reason)],
    },
    { title: "Machine", class: "wide", cell: (run) => machineLink(run, overview) },
    { title: "Began", class: "wide tight number", cell: ({ begin }) => time(begin) },
    { title: "Took", class: "wide tight number", cell: runTime },
    { title: "Journal", class: "tight number", cell: outputLink },
  ]);
}

/**
 * @param {{items: unknown[], more: boolean}} list
 * @param {string} line  The command that lists all.
 */
function cutNote({ items, more }, line) {
  return (more || items.length > ROWS_MAX) && note("The list is incomplete. ", command(line));
}

/** @returns {Screen} */
export function jobsScreen() {
  const timers = new Resource((signal) => getList("timers", "timers", {}, signal), { maxAgeMs: 3000 });
  const runs = new Resource(async (signal) => {
    const list = await getList("runs", "runs", {}, signal);
    const latest = (/** @type {Run} */ run) => run.end ?? Number.MAX_SAFE_INTEGER;
    list.items.sort((a, b) => latest(b) - latest(a));
    return list;
  }, { maxAgeMs: 3000 });
  return {
    query: { list: "machines" },
    resources: () => [timers, runs],
    view: (overview) => [
      heading("Jobs", { below: "Timers, and the latest runs of each job." }),
      card("Timers", loaded(timers, (list) => [
        list.items.length > 0 ? timerTable(list.items.slice(0, ROWS_MAX), overview) : empty("No timer is started."),
        cutNote(list, "fleetctl list-timers"),
      ])),
      card("Runs", loaded(runs, (list) => [
        list.items.length > 0 ? runTable(list.items.slice(0, ROWS_MAX), overview) : empty("No job has run."),
        cutNote(list, "fleetctl list-runs"),
      ])),
    ],
  };
}
