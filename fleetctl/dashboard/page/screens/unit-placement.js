// SPDX-License-Identifier: Apache-2.0
// Why a unit is where it is, and why it does not fit elsewhere: "fleetctl explain".

/** @import { Context, Explanation, Tab } from "../types.js" */
import { get } from "../core/api.js";
import { h } from "../core/dom.js";
import { fleetctl } from "../core/format.js";
import { Resource } from "../core/resource.js";
import { card, command, loaded, machineLink, note, table } from "../parts/basics.js";
import { choiceFilter } from "../parts/filters.js";
import { badge } from "../parts/states.js";

const MACHINES_MAX = 200;

/** @param {Explanation} explanation */
function explanationView({ name, reason, rollout, machines = [] }) {
  const sorted = [...machines].sort((a, b) => (a.hostname ?? "").localeCompare(b.hostname ?? "", "en", { numeric: true }));
  return [
    reason && note(h("strong", {}, name), `: ${reason}`),
    rollout && note(rollout),
    table(sorted.slice(0, MACHINES_MAX), (machine) => machine.machineID ?? "", [
      { title: "Machine", class: "tight", isSubject: true, cell: (machine) => machineLink(machine) },
      { title: "Fit", cell: (machine) => (machine.wanted ? badge("placed") : machine.reason || h("span.muted", {}, "fits")) },
      { title: "Units", class: "wide tight number", cell: (machine) => machine.units },
      {
        title: "Reserved with it", class: "wide tight number",
        cell: ({ reservedPercent }) => (reservedPercent === undefined ? "–" : `${reservedPercent} %`),
      },
    ]),
    note(machines.length > MACHINES_MAX && `${machines.length - MACHINES_MAX} more machines: `, command(fleetctl("explain", name))),
  ];
}

/**
 * @param {Context} context
 * @returns {Tab}
 */
export function placementTab({ route }) {
  /** @type {Resource<Explanation>} */
  const explanation = new Resource((signal, { instances }) => {
    const name = route.params.get("instance") ?? instances?.[0]?.name ?? route.name;
    return get(`explain/${encodeURIComponent(name)}`, {}, signal);
  });
  return {
    resources: () => [explanation],
    view(unit, instances) {
      const names = [...new Set(instances.map(({ name }) => name))];
      /** @type {[string, string][]} */
      const choices = names.map((name) => [name, name]);
      return card("Placement", loaded(explanation, explanationView),
        names.length > 1 && choiceFilter(route, "instance", "Instance", [["", "First instance"], ...choices]));
    },
  };
}
