// SPDX-License-Identifier: Apache-2.0
// The first tab of an application, with the facts of "fleetctl status APP/". It begins with three questions: does the site
// serve, would it survive the loss of a host, and what was released last?

/** @import { Child } from "../core/dom.js" */
/** @import { Application, ApplicationStatus, ApplicationTab, Context, Overview, Problem, Release } from "../types.js" */
/** @import { RestorePoint, Survival, Tone } from "../types.js" */
import { ApiError, get } from "../core/api.js";
import { h } from "../core/dom.js";
import { clusterTime, duration, fleetctl, sentence, templateOf } from "../core/format.js";
import { Resource } from "../core/resource.js";
import { href } from "../core/route.js";
import { noticeList, urlList } from "../parts/applications.js";
import { callout, card, command, detail, loaded, machineLink, time } from "../parts/basics.js";
import { pager } from "../parts/filters.js";
import { icon } from "../parts/icons.js";
import { dataCard, mirrorsCard, mirrorsResource } from "../parts/mirrors.js";
import { isSameProblem, lastErrorsResource, problemList, withSameCauses } from "../parts/problems.js";
import { rolloutList } from "../parts/progress.js";
import { lastWordsResource, releaseList, releaseOrigin, releasePurpose, verdictReason, verdictTone } from "../parts/releases.js";
import { serviceTable } from "../parts/unit-table.js";

const RELEASES_SHOWN = 3;
const REFRESH_MS = 4000;
const PROBE_MS = 30000;

/** @type {Record<string, [Tone, string]>} */
const SITE = {
  "up": ["good", "The site is up"],
  "down": ["bad", "The site is down"],
  "partly-down": ["bad", "A part of the site is down"],
  "stopped": ["idle", "The site is stopped"],
};
/** @type {Record<string, [Tone, string]>} */
const SURVIVAL = {
  survives: ["good", "It survives"],
  fails: ["warn", "One host can take it down"],
  idle: ["idle", "Nothing runs"],
};
/** @type {Record<string, string>} */
const OUTCOMES = {
  "running": "is under way", "paused": "is paused", "done": "is done", "failed": "has failed",
  "rolled-back": "was rolled back", "replaced": "was replaced",
};

/**
 * A probe requests each URL, so a site that is up gets one only now and then.
 * @param {string} id
 * @returns {Resource<ApplicationStatus | null>} The value is null with an older leader.
 */
function statusResource(id) {
  let upAt = -Infinity;
  return new Resource(async (signal) => {
    const probes = performance.now() - upAt >= PROBE_MS;
    try {
      const status = await get(`application-status/${encodeURIComponent(id)}`, { probe: probes ? "yes" : "" }, signal);
      if (status.site !== "up") upAt = -Infinity;
      else if (probes) upAt = performance.now();
      return status;
    } catch (error) {
      if (error instanceof ApiError && error.status === 404) return null;
      throw error;
    }
  }, { maxAgeMs: REFRESH_MS, cause: ({ applications: [own] = [] }) => `${own?.state} ${own?.reason}` });
}

/**
 * @param {string} title
 * @param {[Tone, string] | undefined} result
 * @param {...Child} details
 */
function answer(title, [tone, text] = ["idle", "Unknown"], ...details) {
  return h("section.card.tile.answer", { key: title, "aria-label": title },
    h("h2", {}, title),
    h("p.result", { "data-tone": tone }, icon(tone), h("span", {}, text)),
    details);
}

/** @param {ApplicationStatus} status */
function siteAnswer(status) {
  return answer("Site", status.site ? SITE[status.site] : ["idle", "No published URL"],
    status.urls.length > 0 ? urlList(status, []) : detail("No service has Publish=."),
    noticeList(status));
}

/** @param {Resource<Survival>} survival */
function survivalAnswer({ value, error }) {
  const title = "If one host is lost";
  if (error) return answer(title, undefined, detail(sentence(error)));
  if (!value) return answer(title, ["idle", "Loading…"], h("span", { "aria-busy": "true" }));
  const { verdict, summary, losses = [] } = value;
  return answer(title, SURVIVAL[verdict], losses.length === 0 ? detail(summary && sentence(summary)) :
    losses.map(({ machineID, name, reason }) =>
      detail(["It does not survive the loss of ", machineLink({ machineID, hostname: name }), reason && `: ${reason}`])));
}

/**
 * @param {ApplicationStatus} status
 * @param {{number: number, text: string} | null | undefined} lastWords
 */
function releaseAnswer({ release, lastGoodRelease: good }, lastWords) {
  return release && answer("Newest release", [verdictTone(release), `Release ${release.number} ${OUTCOMES[release.verdict] ?? ""}`],
    detail([time(release.created), ` ${releaseOrigin(release)}`]),
    detail(releasePurpose(release)),
    verdictReason(release),
    lastWords?.number === release.number && lastWords.text && h("code.last-error", { "data-tone": "bad" }, lastWords.text),
    good && detail([h("strong", {}, `The last good release is ${good.number},`), ` ${releaseOrigin(good)}.`]));
}

/** @param {RestorePoint} point */
function restorePointCard({ applicationName, release, phase, outcome, open, doing = "", stopped = 0, expires = 0, parts = [] }) {
  if (open) {
    const isReturn = /^(return-|exchanging|restarting)/.test(phase) && outcome !== "aborted";
    const what = isReturn ? `Returning to before release ${release}, with the data` : `Updating to release ${release} in one stop`;
    return card("Update in progress", callout("busy", `${what}: ${doing}`));
  }
  const hosts = [...new Set(parts.map(({ hostname }) => hostname))].sort().join(", ");
  const left = expires - clusterTime();
  return card("Restore point", [
    h("p", {}, `The data from before release ${release} was copied `, time(stopped), hosts && `, on ${hosts}`, ". ",
      left > 0 && `It expires in ${duration(left)}.`),
    detail("A return to it discards all later writes:"),
    command(fleetctl("rollback", "--with-state", `${applicationName}/`)),
  ]);
}

/**
 * What an older leader can tell.
 * @param {Application} application
 * @param {Problem[]} problems
 */
function olderAnswers(application, problems) {
  return [
    h("div", {}, urlList(application, problems), noticeList(application)),
    callout("idle", ["With fleet 3.3.0 on the leader, this page says whether the application survives the loss of a host. ",
      "Until then, run ", command("fleetctl plan --lose-any")]),
  ];
}

/** @param {Overview} overview */
function ownUnits({ units = [] }) {
  const names = new Set(units.map(({ name }) => name));
  return (/** @type {string} */ unit) => names.has(templateOf(unit));
}

/**
 * The overview's problems are newer than those of the status, and have their causes.
 * @param {Overview} overview
 * @param {ApplicationStatus | null | undefined} status
 */
function ownProblems(overview, status) {
  const isOwn = ownUnits(overview);
  return withSameCauses(overview.problems, (problem) =>
    [problem.unit, ...problem.affectedUnits].some(isOwn) || Boolean(status?.problems?.some((one) => isSameProblem(one, problem))));
}

/**
 * @param {Context} context
 * @param {Resource<Release[] | null>} releases
 * @returns {ApplicationTab}
 */
export function statusTab({ route }, releases) {
  const status = statusResource(route.name);
  const lastErrors = lastErrorsResource((overview) => ownProblems(overview, status.value));
  /** @type {Resource<Survival>} A forecast costs the leader more than a read, so it follows the cluster only every few seconds. */
  const survival = new Resource((signal) => get(`survival/${encodeURIComponent(route.name)}`, {}, signal),
    { maxAgeMs: REFRESH_MS, cause: () => null });
  const hasForecast = () => Boolean(status.value) && status.value?.site !== "down";
  const lastWords = lastWordsResource(releases);
  const mirrors = mirrorsResource();
  const link = (/** @type {string} */ tab, /** @type {string} */ text) =>
    h("a", { href: href("applications", route.name, { tab }) }, text);
  return {
    resources: () => [
      status, ...(hasForecast() ? [survival] : []), lastWords, lastErrors, ...(status.value === null ? [mirrors] : []),
    ],
    view(overview, application) {
      const { units = [], matching } = overview;
      const problems = ownProblems(overview, status.value);
      const rollouts = units.flatMap(({ rollout }) => rollout ?? []);
      const isStuck = (/** @type {string} */ name) => units.some((unit) => unit.name === name && unit.state === "stuck");
      return [
        loaded(status, (value) => !value ? olderAnswers(application, problems) :
          h("div.answers", {},
            siteAnswer(value), hasForecast() && survivalAnswer(survival), releaseAnswer(value, lastWords.value))),
        problems.length > 0 &&
          h("section.card", { key: "Problems", "aria-label": "Problems" }, problemList(problems, lastErrors.value)),
        status.value?.restorePoint && restorePointCard(status.value.restorePoint),
        rollouts.length > 0 && card("Rollouts", rolloutList(rollouts, isStuck)),
        card("Services", [serviceTable(units, status.value?.services), pager(route, units.length, matching)],
          link("journal", "Their log")),
        status.value ? dataCard(status.value.data) : mirrorsCard(mirrors, ownUnits(overview)),
        card("Latest releases", releaseList(releases, RELEASES_SHOWN), link("releases", "All releases")),
      ];
    },
  };
}
