// SPDX-License-Identifier: Apache-2.0
// The first screen: is all well, and if not, what is wrong?

/** @import { Child } from "../core/dom.js" */
/** @import { Machine, Overview, Reboots, Screen, Tone } from "../types.js" */
import { get } from "../core/api.js";
import { h } from "../core/dom.js";
import { count } from "../core/format.js";
import { Resource } from "../core/resource.js";
import { href } from "../core/route.js";
import { card, command, loaded, machineLink, note } from "../parts/basics.js";
import { machineBadges, machineTags } from "../parts/capacity.js";
import { icon } from "../parts/icons.js";
import { problemList } from "../parts/problems.js";
import { rebootList, rolloutList } from "../parts/progress.js";
import { badge, squares, stateBar, toneOf } from "../parts/states.js";
import { eventsResource, timeline } from "../parts/timeline.js";

const MACHINES_SHOWN = 8;
const EVENTS_SHOWN = 6;

/**
 * @param {Overview} overview
 * @returns {[Tone, string]}
 */
function verdict({ errors, warnings, settled, unitCount }) {
  const problems = errors + warnings;
  if (errors > 0) return ["bad", `${count(problems, "problem")} ${problems === 1 ? "needs" : "need"} attention`];
  if (warnings > 0) return ["warn", `No errors, but ${count(warnings, "warning")}`];
  if (!settled) return ["busy", "No problems; changes are under way"];
  return ["good", unitCount > 0 ? "All is well" : "The cluster is ready for its first unit"];
}

/** @param {Overview} overview */
function headline(overview) {
  const [tone, text] = verdict(overview);
  return h("header.verdict", { "data-tone": tone },
    icon(tone),
    h("h1", { "aria-live": "polite" }, text),
    overview.unitCount === 0 && command("fleetctl apply DIRECTORY"));
}

/**
 * @param {string} title
 * @param {{part: number, whole: number, words: string}} figure
 * @param {Child} caption
 */
function tile(title, { part, whole, words }, caption) {
  const counts = [{ state: "ready", count: part }, { state: "not ready", count: whole - part }];
  return h("section.card.tile", {},
    h("h2", {}, title),
    h("p.big", {}, part, h("span", {}, ` of ${whole} ${words}`)),
    stateBar(counts.filter(({ count }) => count > 0)),
    h("p.caption", {}, caption));
}

/** @param {Overview} overview */
function tiles({ active, wanted, unitCount, unitStates, machinesReady, machineCount, voters, votersAway, leader }) {
  return h("div.tiles", {},
    tile("Units", { part: active, whole: wanted, words: "instances active" }, [
      h("a", { href: href("units") }, count(unitCount, "unit")),
      unitStates.map(({ state, count }) =>
        h("a.kind", { key: state, href: href("units", "", { state }), "data-tone": toneOf(state) }, `${count} ${state}`)),
    ]),
    tile("Machines", { part: machinesReady, whole: machineCount, words: "ready" },
      h("a", { href: href("machines") }, "Reserved and used")),
    tile("Voters", { part: voters - votersAway, whole: voters, words: "ready" },
      leader && h("span", {}, "The leader is ", machineLink(leader))));
}

/** @param {Machine} machine */
function machineItem(machine) {
  return h("li", { key: machine.id },
    h("div", {}, h("span.strong", {}, machineLink({ ...machine, machineID: machine.id })), machineTags(machine)),
    squares(machine.instances),
    machineBadges(machine));
}

/** @param {Overview} overview */
function problemsCard({ problems, leftOut }) {
  return problems.length > 0 &&
    h("section.card", { "aria-label": "Problems" },
      problemList(problems),
      leftOut > 0 && note(`${leftOut} more: `, command("fleetctl status")));
}

/** @param {Resource<Reboots>} reboots */
function rebootsCard(reboots) {
  const state = reboots.value?.state ?? "idle";
  return state !== "idle" && card("Reboots", loaded(reboots, rebootList), badge(state));
}

/** @returns {Screen} */
export function overviewScreen() {
  const events = eventsResource({ last: EVENTS_SHOWN });
  /** @type {Resource<Reboots>} */
  const reboots = new Resource((signal) => get("reboots", {}, signal), { maxAgeMs: 3000 });
  return {
    query: { list: ["problems", "machines"] },
    resources: () => [events, reboots],
    view(overview) {
      const { rollouts = [], machines = [] } = overview;
      return [
        headline(overview),
        problemsCard(overview),
        tiles(overview),
        h("div.columns", {},
          h("div", {},
            rollouts.length > 0 && card("Rollouts", rolloutList(rollouts)),
            rebootsCard(reboots),
            card("Machines", h("ul.items.roster", {}, machines.slice(0, MACHINES_SHOWN).map(machineItem)),
              h("a", { href: href("machines") }, "All machines"))),
          h("div", {}, card("Latest events", timeline(events), h("a", { href: href("events") }, "All events")))),
      ];
    },
  };
}
