// SPDX-License-Identifier: Apache-2.0
// Problems with one cause are one item. An outage begins with its URLs, and has its cause below them.

/** @import { Overview, Problem } from "../types.js" */
import { ApiError } from "../core/api.js";
import { h } from "../core/dom.js";
import { templateOf } from "../core/format.js";
import { groupBy } from "../core/groups.js";
import { Resource } from "../core/resource.js";
import { href } from "../core/route.js";
import { command, commaList, detail, machineLink, time, unitLink } from "./basics.js";
import { icon } from "./icons.js";
import { readLastError } from "./last-error.js";
import { toneOf } from "./states.js";

const CONSEQUENCES_SHOWN = 5;
const LAST_ERRORS_MAX = 8;
const PROGRAM_FAULTS = ["unit-failed", "unit-flapping", "unit-unhealthy", "run-failed", "rollout-stuck"];

/** @param {Problem} problem */
function keyOf({ kind, unit, machineID }) {
  return `${kind} ${unit} ${machineID}`;
}

/** @param {Problem} problem */
function causeOf(problem) {
  return problem.cause ?? keyOf(problem);
}

/**
 * For each cause, its own problem, the sites that it takes down, and the other problems that follow from it.
 * @param {Problem[]} problems
 */
function byCause(problems) {
  return groupBy(problems, causeOf).map((group) => {
    const rest = group.filter(({ kind }) => kind !== "site-down");
    const lead = rest.find(({ unit, machineID, cause }) => (templateOf(unit) || machineID) === cause) ?? rest[0] ?? group[0];
    const sites = group.filter((problem) => problem !== lead && !rest.includes(problem));
    return { lead, sites, others: rest.filter((problem) => problem !== lead) };
  });
}

/**
 * @param {Problem} a
 * @param {Problem} b
 */
export function isSameProblem(a, b) {
  return keyOf(a) === keyOf(b);
}

/**
 * The chosen problems, and all others with the same causes.
 * @param {Problem[]} problems
 * @param {(problem: Problem) => boolean} isChosen
 */
export function withSameCauses(problems, isChosen) {
  return groupBy(problems, causeOf).filter((group) => group.some(isChosen)).flat();
}

/** @param {Problem[]} problems */
function programFaults(problems) {
  return byCause(problems).map(({ lead }) => lead).filter(({ kind }) => PROGRAM_FAULTS.includes(kind)).slice(0, LAST_ERRORS_MAX);
}

/**
 * @param {(overview: Overview) => Problem[]} shown
 * @returns {Resource<Map<string, string>>} The programs' last errors, by problem.
 */
export function lastErrorsResource(shown) {
  return new Resource(async (signal, overview) => {
    const texts = new Map();
    for (const problem of programFaults(shown(overview))) {
      const unit = problem.kind === "rollout-stuck" ?
        overview.rollouts?.find(({ name }) => name === problem.unit)?.failed[0] : { ...problem, name: problem.unit };
      try {
        if (unit) texts.set(keyOf(problem), await readLastError(unit, problem.kind !== "unit-unhealthy", signal));
      } catch (error) {
        // One unreadable journal must not hide the others.
        if (signal.aborted || !(error instanceof ApiError)) throw error;
      }
    }
    return texts;
  }, { maxAgeMs: 30000, cause: (overview) => programFaults(shown(overview)).map((one) => `${keyOf(one)} ${one.since}`).join() });
}

/** @param {Problem} problem */
function affected({ affectedUnits, affectedCount }) {
  const more = affectedCount - affectedUnits.length;
  return affectedCount > 0 && detail(["Affects ", commaList(affectedUnits.map(unitLink)), more > 0 && ` and ${more} more`]);
}

/** @param {Problem} problem */
function problemLink({ unit, machineID, summary }) {
  return h("a.name", { href: unit ? href("units", unit) : href("machines", machineID) }, summary);
}

/** @param {Problem} problem */
function where(problem) {
  return problem.unit && problem.machineID && [" on ", machineLink(problem)];
}

/** @param {Problem} problem */
function title(problem) {
  return h("p", {},
    h("span.unseen", {}, `${problem.severity}: `),
    h("span.strong", {}, problemLink(problem)),
    h("span.muted", {}, where(problem), " · ", time(problem.since)));
}

/** @param {Problem[]} others */
function consequences(others) {
  const more = others.length - CONSEQUENCES_SHOWN;
  return others.length > 0 && detail([
    "Also: ",
    commaList(others.slice(0, CONSEQUENCES_SHOWN).map((problem) => [problemLink(problem), where(problem)])),
    more > 0 && ` and ${more} more`,
  ]);
}

/**
 * Each cause with its reason, and the command that helps.
 * @param {Problem[]} problems
 * @param {Map<string, string>} [lastErrors]
 */
export function problemList(problems, lastErrors) {
  return h("ul.items.problems", {}, byCause(problems).map(({ lead, sites, others }) => {
    const { severity } = [...sites, ...others].find((problem) => problem.severity === "error") ?? lead;
    const tone = toneOf(severity);
    const lastError = lastErrors?.get(keyOf(lead));
    // A rollback helps more than a look at the instance that the release has broken.
    const rollout = others.find(({ kind, unit }) => kind === "rollout-stuck" && unit === lead.cause);
    const { advice } = rollout && PROGRAM_FAULTS.includes(lead.kind) ? rollout : lead;
    const cause =
      [title(lead), lastError && h("code.last-error", {}, lastError), detail(lead.reason), affected(lead), consequences(others)];
    return h("li", { key: causeOf(lead), "data-tone": tone },
      icon(tone),
      h("div", {}, sites.map(title), sites.length > 0 ? h("div.cause", {}, cause) : cause),
      advice && command(advice));
  }));
}
