// SPDX-License-Identifier: Apache-2.0
// A row for each template or unit, grouped by application, worst first.

/** @import { Context, Overview, Screen } from "../types.js" */
import { h } from "../core/dom.js";
import { hrefWith, pickParams } from "../core/route.js";
import { isQuietAddOn } from "../parts/applications.js";
import { empty, heading } from "../parts/basics.js";
import { pager, textFilter } from "../parts/filters.js";
import { toneOf } from "../parts/states.js";
import { unitTable } from "../parts/unit-table.js";

/**
 * @param {string} chosen  "": all states.
 * @param {Overview} overview
 */
function stateChips(chosen, { unitStates, unitCount }) {
  const isGone = chosen && !unitStates.some(({ state }) => state === chosen);
  const chips = [{ state: "", count: unitCount }, ...unitStates, ...(isGone ? [{ state: chosen, count: 0 }] : [])];
  return h("nav.chips", { "aria-label": "States" }, chips.map(({ state, count }) =>
    h("a", { key: state, href: hrefWith({ state }), "aria-current": state === chosen && "true" },
      state ? h("span.kind", { "data-tone": toneOf(state) }, state) : "all",
      h("span.figure", {}, count))));
}

/**
 * @param {Context} context
 * @returns {Screen}
 */
export function unitsScreen({ route }) {
  const query = pickParams(route, "pattern", "label", "state", "offset");
  return {
    query: { ...query, list: "units" },
    view(overview) {
      const { units = [], matching, active, wanted } = overview;
      const quiet = new Set(overview.applications?.filter(isQuietAddOn).map(({ id }) => id));
      const teamFirst = [...units].sort((a, b) =>
        Number(quiet.has(a.applicationID ?? "")) - Number(quiet.has(b.applicationID ?? "")));
      const isFiltered = Object.values(query).some(Boolean);
      return [
        heading("Units", {
          below: `${active} of ${wanted} instances are active.`,
          actions: [
            textFilter(route, "pattern", "Name or pattern"),
            textFilter(route, "label", "Label: app=shop", { whileTyping: false }),
          ],
        }),
        stateChips(query.state ?? "", overview),
        h("div.card", {},
          units.length > 0 ? unitTable(teamFirst) :
            empty(isFiltered ? "No unit matches these filters." : "The cluster has no units."),
          pager(route, units.length, matching)),
      ];
    },
  };
}
