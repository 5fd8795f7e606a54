// SPDX-License-Identifier: Apache-2.0
/** @import { Problem } from "../types.js" */
import { h } from "../core/dom.js";
import { href } from "../core/route.js";
import { command, commaList, detail, machineLink, time, unitLink } from "./basics.js";
import { icon } from "./icons.js";
import { toneOf } from "./states.js";

/** @param {Problem} problem */
function affected({ affectedUnits, affectedCount }) {
  const more = affectedCount - affectedUnits.length;
  return affectedCount > 0 && detail(["Affects ", commaList(affectedUnits.map(unitLink)), more > 0 && ` and ${more} more`]);
}

/** @param {Problem} problem */
function problemItem(problem) {
  const { kind, unit, machineID, summary } = problem;
  const tone = toneOf(problem.severity);
  const target = unit ? href("units", unit) : href("machines", machineID);
  return h("li", { key: `${kind} ${unit} ${machineID}`, "data-tone": tone },
    icon(tone),
    h("div", {},
      h("p", {},
        h("span.unseen", {}, `${problem.severity}: `),
        h("a.name.strong", { href: target }, summary),
        h("span.muted", {}, unit && machineID && [" on ", machineLink(problem)], " · ", time(problem.since))),
      detail(problem.reason),
      affected(problem)),
    problem.advice && command(problem.advice));
}

/**
 * Each problem with its reason, and the command that helps.
 * @param {Problem[]} problems
 */
export function problemList(problems) {
  return h("ul.items.problems", {}, problems.map(problemItem));
}
