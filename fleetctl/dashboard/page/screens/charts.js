// SPDX-License-Identifier: Apache-2.0
// The charts of all sites, units and machines together.

/** @import { Context, Screen } from "../types.js" */
import { heading } from "../parts/basics.js";
import { pastOf, PROXY } from "../parts/past.js";

/**
 * @param {Context} context
 * @returns {Screen}
 */
export function chartsScreen(context) {
  const past = pastOf(context, ({ units = [] }) => ({ hasProxies: units.length > 0 }));
  return {
    query: { unit: PROXY, list: "units" },
    resources: past.resources,
    view: (overview) => [heading("Charts", { below: "Each application and each machine has its own, too." }), past.view(overview)],
  };
}
