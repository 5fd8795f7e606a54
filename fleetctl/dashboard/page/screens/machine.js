// SPDX-License-Identifier: Apache-2.0
// One machine: its capacity, its units, and what happens if it is lost.

/** @import { Context, Machine, Screen, Usage } from "../types.js" */
import { h } from "../core/dom.js";
import { bytes } from "../core/format.js";
import { href } from "../core/route.js";
import { card, empty, emptyCard, facts, heading, loaded, table, unitLink } from "../parts/basics.js";
import { gauges, machineBadges, machineTags, usageResource } from "../parts/capacity.js";
import { machineChanges } from "../parts/changes.js";
import { pager } from "../parts/filters.js";
import { pastOf } from "../parts/past.js";
import { eventsResource, timeline } from "../parts/timeline.js";
import { unitTable } from "../parts/unit-table.js";
import { lossResource, lossView } from "../parts/what-if.js";

const LARGEST_SHOWN = 5;

/** @param {Machine} machine */
function machineFacts({ id, primaryIP, version, metadata }) {
  return facts([
    ["Address", primaryIP],
    ["Version", version],
    ["Metadata", metadata && Object.entries(metadata).map(([key, value]) => h("span.tag", {}, `${key}=${value}`))],
    ["Machine ID", h("code", {}, id)],
  ]);
}

/** @param {Usage | undefined} usage */
function largestUnits(usage) {
  const units = [...(usage?.units ?? [])].sort((a, b) => (b.usedMemory ?? 0) - (a.usedMemory ?? 0)).slice(0, LARGEST_SHOWN);
  return units.length > 0 && table(units, ({ name }) => name, [
    { title: "Largest units", cell: ({ name }) => unitLink(name) },
    { title: "Used", class: "tight number", cell: ({ usedMemory }) => (usedMemory === undefined ? "–" : bytes(usedMemory)) },
    { title: "Reserved", class: "tight number", cell: ({ reservedMemory }) => (reservedMemory ? bytes(reservedMemory) : "–") },
  ]);
}

/** @param {Usage | undefined} usage */
function dataSizes(usage) {
  const units = (usage?.units ?? []).filter(({ dataSize }) => dataSize !== undefined);
  return units.length > 0 && table(units.sort((a, b) => (b.dataSize ?? 0) - (a.dataSize ?? 0)), ({ name }) => name, [
    { title: "Sticky units", cell: ({ name }) => unitLink(name) },
    { title: "Data", class: "tight number", cell: ({ dataSize = 0 }) => bytes(dataSize) },
  ]);
}

/**
 * @param {Context} context
 * @returns {Screen}
 */
export function machineScreen(context) {
  const { route, session } = context;
  const machineID = route.name;
  const usage = usageResource({ machineID });
  const loss = lossResource(machineID);
  const events = eventsResource({ machineID, last: 8, routine: "no" });
  const past = pastOf(context, () => ({ machineID }));
  const isFromChart = route.params.get("top") === "charts";
  const above = h("a", { href: href("machines") }, "Machines");
  return {
    query: { machineID, list: ["machines", "units"], offset: route.params.get("offset") ?? "" },
    resources(overview) {
      const [machine] = overview.machines ?? [];
      return [events, usage, ...(machine && machine.state !== "lost" ? [loss] : []), ...(machine ? past.resources(overview) : [])];
    },
    view(overview) {
      const { machines: [machine] = [], units = [], matching } = overview;
      const eventsCard = card("Events", timeline(events), h("a", { href: href("events", "", { machineID }) }, "All events"));
      if (!machine) {
        const formerName = events.value?.find(({ hostname }) => hostname)?.hostname;
        const text = formerName ? "The machine was removed from the cluster." : "The cluster has no such machine.";
        return [heading(formerName ?? "Unknown machine", { above }), emptyCard(text), eventsCard];
      }
      const measured = usage.value?.get(machineID);
      return [
        heading(machine.hostname, {
          above,
          beside: [machineBadges(machine), machineTags(machine)],
          actions: session.allowChanges && machineChanges(machine),
        }),
        machineFacts(machine),
        isFromChart && past.view(overview),
        h("div.columns", {},
          card("Capacity", [
            h("div.gauges", {}, gauges(machine, measured)),
            loaded(usage, () => [largestUnits(measured), dataSizes(measured)]),
          ]),
          machine.state !== "lost" && card("What if it is lost?", loaded(loss, (plan) => lossView(plan, machine)))),
        card("Units", [units.length > 0 ? unitTable(units) : empty("No units."), pager(route, units.length, matching)]),
        !isFromChart && past.view(overview),
        eventsCard,
      ];
    },
  };
}
