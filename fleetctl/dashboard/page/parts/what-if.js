// SPDX-License-Identifier: Apache-2.0
// What happens if a machine is lost: "fleetctl plan --lose".

/** @import { Machine, Plan, PlanEntry, Tone } from "../types.js" */
import { get, post } from "../core/api.js";
import { h } from "../core/dom.js";
import { count, fleetctl } from "../core/format.js";
import { Resource } from "../core/resource.js";
import { callout, command, detail, machineLink, note, table, unitLink } from "./basics.js";

const ROWS_MAX = 12;

/**
 * A plan costs the leader more than a read, so it follows the cluster only every few seconds.
 * @param {string} machineID
 * @returns {Resource<Plan>}
 */
export function lossResource(machineID) {
  return new Resource(async (signal) => {
    const plan = await post("plan", { lose: [machineID] }, signal);
    const { machines } = await get("overview", { list: "machines" }, signal);
    return { ...plan, machines };
  }, { maxAgeMs: 5000, cause: () => null });
}

/**
 * @param {Plan} plan
 * @returns {[Tone, string]}
 */
function verdict({ ok, counts, voters, brake }) {
  if (!voters.majority) return ["bad", `${voters.remaining} of ${count(voters.count, "voter")} would remain: no majority.`];
  if (counts.unplaced > 0) return ["bad", `${count(counts.unplaced, "unit")} would have no machine.`];
  if (brake && !ok) return ["bad", "Too many machines would be missing together. Nothing would move until you confirm the loss."];
  const moves = counts.moves > 0 ? `${count(counts.moves, "unit")} would move to other machines.` : "No unit would have to move.";
  return ok ? ["good", moves] : ["warn", `${moves} ${count(counts.waiting, "other unit")} would still have no machine.`];
}

/** @param {Plan} plan */
function entryTable(plan) {
  const down = new Set(plan.down.map(({ unit }) => unit));
  /** @param {PlanEntry} entry */
  const target = ({ to }) => machineLink({ machineID: to }, plan) || h("span.kind", { "data-tone": "bad" }, "nowhere");
  const entries = [...plan.unplaced, ...plan.moves].slice(0, ROWS_MAX);
  return entries.length > 0 && table(entries, ({ unit }) => unit, [
    {
      title: "Unit",
      cell: ({ unit, to, reason, failover }) => [
        unitLink(unit),
        to && down.has(unit) && h("span.tag", { "data-tone": "warn" }, "down meanwhile"),
        failover ? detail(`It fails over to its mirror: ${reason}`) : !to && detail(reason),
      ],
    },
    { title: "Would go to", class: "tight", cell: target },
  ]);
}

/**
 * @param {Plan} plan
 * @param {Machine} machine
 */
export function lossView(plan, { hostname }) {
  const { counts, unreserved } = plan;
  const more = counts.unplaced + counts.moves - ROWS_MAX;
  return [
    callout(...verdict(plan)),
    entryTable(plan),
    (plan.replicated ?? []).slice(0, ROWS_MAX).map(({ unit, reason }) => note(unitLink(unit), ` would stop, but ${reason}.`)),
    counts.unknown > 0 && note(`Another scheduler decides about ${count(counts.unknown, "unit")}.`),
    unreserved.overfilled.map((full) => note("Units without a reservation would overfill ", machineLink(full, plan), ".")),
    note(more > 0 && `${more} more: `, command(fleetctl("plan", `--lose=${hostname}`))),
  ];
}
