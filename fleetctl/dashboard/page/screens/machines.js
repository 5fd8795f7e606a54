// SPDX-License-Identifier: Apache-2.0
// A card for each machine, with what is reserved and used. The cards may be grouped by a metadata key.

/** @import { Context, Machine, Screen, Usage } from "../types.js" */
import { h } from "../core/dom.js";
import { count } from "../core/format.js";
import { href, pickParams } from "../core/route.js";
import { callout, detail, emptyCard, heading, note } from "../parts/basics.js";
import { gauges, machineBadges, machineTags, usageResource, WITHOUT_UNITS } from "../parts/capacity.js";
import { choiceFilter, textFilter } from "../parts/filters.js";
import { squares } from "../parts/states.js";

/**
 * @param {Machine} machine
 * @param {Usage | undefined} usage
 */
function machineCard(machine, usage) {
  const instances = machine.instances.reduce((sum, { count }) => sum + count, 0);
  const metadata = Object.entries(machine.metadata ?? {}).map(([key, value]) => `${key}=${value}`);
  return h("li.card.machine", { key: machine.id },
    h("header", {},
      h("div", {},
        h("a.name.strong", { href: href("machines", machine.id) }, machine.hostname),
        machineTags(machine)),
      machineBadges(machine)),
    detail([machine.primaryIP, ...metadata].join(" · ")),
    gauges(machine, usage),
    h("footer", {}, squares(machine.instances), h("span.muted", {}, count(instances, "instance"))));
}

/**
 * @param {Machine[]} machines
 * @param {string} key  "": one group.
 */
function groupsOf(machines, key) {
  /** @type {Map<string | undefined, Machine[]>} */
  const groups = new Map();
  for (const machine of machines) {
    const value = new Map(Object.entries(machine.metadata ?? {})).get(key);
    groups.set(value, [...(groups.get(value) ?? []), machine]);
  }
  return [...groups].sort(([a = "\uffff"], [b = "\uffff"]) => (a < b ? -1 : 1));
}

/**
 * @param {Context} context
 * @returns {Screen}
 */
export function machinesScreen({ route }) {
  const { pattern, group = "" } = pickParams(route, "pattern", "group");
  const usage = usageResource(WITHOUT_UNITS);
  return {
    query: { pattern, list: "machines" },
    resources: () => [usage],
    view({ machines = [], machineCount, machinesReady }) {
      const keys = [...new Set(machines.flatMap(({ metadata = {} }) => Object.keys(metadata)))].sort();
      /** @type {[string, string][]} */
      const choices = keys.map((key) => [key, `Group by ${key}`]);
      return [
        heading("Machines", {
          below: `${machinesReady} of ${machineCount} are ready.`,
          actions: [
            textFilter(route, "pattern", "Name or pattern"),
            choiceFilter(route, "group", "Grouping", [["", "No grouping"], ...choices]),
          ],
        }),
        usage.error && callout("warn", `The measurements may be outdated: ${usage.error}`),
        machines.length === 0 && emptyCard("No machine matches."),
        groupsOf(machines, group).map(([value, members]) => h("section.group", { key: value },
          group && h("h2", {}, value === undefined ? `Without ${group}` : `${group}=${value}`,
            h("span.muted", {}, ` · ${count(members.length, "machine")}`)),
          h("ul.grid", {}, members.map((machine) => machineCard(machine, usage.value?.get(machine.id)))))),
        machines.length < machineCount && note(`${machineCount - machines.length} more machines are left out. Filter by name.`),
      ];
    },
  };
}
