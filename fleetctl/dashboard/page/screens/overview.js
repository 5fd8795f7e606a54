// SPDX-License-Identifier: Apache-2.0
// The first screen: do the applications serve, and if not, what is wrong?

/** @import { Child } from "../core/dom.js" */
/** @import { Machine, Overview, Reboots, Release, Screen, StateCount, Tone } from "../types.js" */
import { get } from "../core/api.js";
import { h } from "../core/dom.js";
import { count } from "../core/format.js";
import { Resource } from "../core/resource.js";
import { href } from "../core/route.js";
import { addOnLine, applicationList, isQuietAddOn } from "../parts/applications.js";
import { card, command, loaded, machineLink, note } from "../parts/basics.js";
import { machineBadges, machineTags } from "../parts/capacity.js";
import { icon } from "../parts/icons.js";
import { mirrorsCard, mirrorsResource } from "../parts/mirrors.js";
import { lastErrorsResource, problemList } from "../parts/problems.js";
import { rebootList, rolloutList } from "../parts/progress.js";
import { releasesResource } from "../parts/releases.js";
import { badge, squares, stateBar, toneOf, withError, withoutIdle } from "../parts/states.js";
import { eventsResource, timeline } from "../parts/timeline.js";

const MACHINES_SHOWN = 8;
const APPLICATIONS_SHOWN = 12;
const EVENTS_SHOWN = 6;
const EVENTS_READ = 100;

/**
 * @param {Overview} overview
 * @returns {[Tone, string]}
 */
function verdict({ errors, warnings, causeCount, settled, unitCount, problems: list, applications = [] }) {
  const sites = list.filter(({ kind }) => kind === "site-failing");
  const degraded = applications.filter(({ state }) => state === "degraded").length;
  const problems = causeCount ?? errors + warnings;
  const [outage, ...outages] = list.filter(({ kind }) => kind === "site-down");
  if (outage) return ["bad", outages.length > 0 ? `${outages.length + 1} sites are down` : outage.summary];
  if (errors > 0) return ["bad", `${count(problems, "problem")} ${problems === 1 ? "needs" : "need"} attention`];
  if (sites.length > 0) return ["bad", `Requests to ${sites.length > 1 ? count(sites.length, "site") : sites[0]?.unit} fail`];
  if (warnings > 0) return ["warn", `No errors, but ${count(problems, "warning")}`];
  if (!settled) return ["busy", "No problems; changes are under way"];
  if (degraded > 0) return ["warn", `No errors, but ${count(degraded, "degraded application")}`];
  return ["good", unitCount > 0 ? "No known problems" : "The cluster is ready for its first unit"];
}

/** @param {Overview} overview */
function headline(overview) {
  const [tone, text] = verdict(overview);
  return h("header.verdict", { "data-tone": tone },
    icon(tone),
    h("h1", { "aria-live": "polite" }, text),
    overview.unitCount === 0 ? command("fleetctl apply DIRECTORY") : h("a", { href: href("charts") }, "Charts of the last day"));
}

/**
 * @param {string} title
 * @param {{part: number, whole: number, words: string, counts: StateCount[]}} figure
 * @param {Child} caption
 */
function tile(title, { part, whole, words, counts }, caption) {
  return h("section.card.tile", {},
    h("h2", {}, title),
    h("p.big", {}, part, h("span", {}, ` of ${whole} ${words}`)),
    stateBar(counts.filter(({ count }) => count > 0)),
    h("p.caption", {}, caption));
}

/**
 * @param {number} part
 * @param {number} whole
 * @param {boolean} hasError
 */
function readiness(part, whole, hasError) {
  const rest = { state: hasError ? "error" : "not ready", count: Math.max(whole - part, Number(hasError)) };
  return { part, whole, words: "ready", counts: [{ state: "ready", count: part }, rest] };
}

/** @param {Overview} overview */
function tiles({ active, wanted, unitCount, unitStates, machinesReady, machineCount, voters, votersAway, leader, problems }) {
  const errors = problems.filter(({ severity }) => severity === "error");
  const counts = withError(withoutIdle(unitStates), errors.some(({ unit, affectedCount }) => unit || affectedCount > 0));
  return h("div.tiles", {},
    tile("Units", { part: active, whole: wanted, words: "instances active", counts }, [
      h("a", { href: href("units") }, `From ${count(unitCount, "unit")}`),
      // The figure counts instances, so a second number of active ones would seem to contradict it.
      unitStates.filter(({ state }) => state !== "active").map(({ state, count }) =>
        h("a.kind", { key: state, href: href("units", "", { state }), "data-tone": toneOf(state) }, `${count} ${state}`)),
    ]),
    tile("Machines", readiness(machinesReady, machineCount, errors.some(({ unit, machineID }) => !unit && machineID)),
      h("a", { href: href("machines") }, "Reserved and used")),
    tile("Voters", readiness(voters - votersAway, voters, false),
      leader && h("span", {}, "The leader is ", machineLink(leader))));
}

/** @param {Machine} machine */
function machineItem(machine) {
  return h("li", { key: machine.id },
    h("div", {}, h("span.strong", {}, machineLink({ ...machine, machineID: machine.id })), machineTags(machine)),
    squares(machine.instances),
    machineBadges(machine));
}

/**
 * @param {Overview} overview
 * @param {Release[]} releases
 */
function applicationsCard({ applications = [], applicationCount = 0, problems }, releases) {
  const quiet = applications.filter(isQuietAddOn);
  const more = applicationCount - quiet.length - APPLICATIONS_SHOWN;
  // The server sorts by the states of the units, but a URL can degrade an application, too.
  const sorted = applications.filter((one) => !quiet.includes(one)).sort((a, b) =>
    Number(b.state === "degraded") - Number(a.state === "degraded") || Number(Boolean(a.addOn)) - Number(Boolean(b.addOn)));
  return applications.length > 0 && card("Applications", [
    applicationList(sorted.slice(0, APPLICATIONS_SHOWN), problems, releases),
    more > 0 && note(`${more} more: `, command("fleetctl list-applications")),
    addOnLine(quiet),
  ], h("a", { href: href("units") }, "All units"));
}

/**
 * @param {Overview} overview
 * @param {Map<string, string>} [lastErrors]
 */
function problemsCard({ problems, leftOut }, lastErrors) {
  return problems.length > 0 &&
    h("section.card", { key: "Problems", "aria-label": "Problems" },
      problemList(problems, lastErrors),
      leftOut > 0 && note(`${leftOut} more: `, command("fleetctl status")));
}

/** @param {Resource<Reboots>} reboots */
function rebootsCard(reboots) {
  const state = reboots.value?.state ?? "idle";
  return state !== "idle" && card("Reboots", loaded(reboots, rebootList), badge(state));
}

/** @returns {Screen} */
export function overviewScreen() {
  const events = eventsResource({ last: EVENTS_READ, routine: "no" });
  const lastErrors = lastErrorsResource(({ problems }) => problems);
  const releases = releasesResource({ newest: "yes" });
  const mirrors = mirrorsResource();
  /** @type {Resource<Reboots>} */
  const reboots = new Resource((signal) => get("reboots", {}, signal), { maxAgeMs: 3000 });
  return {
    query: { list: ["problems", "machines"] },
    resources: () => [releases, events, reboots, lastErrors, mirrors],
    view(overview) {
      const { rollouts = [], machines = [] } = overview;
      return [
        headline(overview),
        applicationsCard(overview, releases.value ?? []),
        problemsCard(overview, lastErrors.value),
        tiles(overview),
        h("div.columns", {},
          h("div", {},
            rollouts.length > 0 && card("Rollouts", rolloutList(rollouts, (name) =>
              overview.problems.some(({ kind, unit }) => kind === "rollout-stuck" && unit === name))),
            rebootsCard(reboots),
            mirrorsCard(mirrors),
            card("Machines", h("ul.items.roster", {}, machines.slice(0, MACHINES_SHOWN).map(machineItem)),
              h("a", { href: href("machines") }, "All machines"))),
          h("div", {}, card("Latest events", timeline(events, EVENTS_SHOWN), h("a", { href: href("events") }, "All events")))),
      ];
    },
  };
}
