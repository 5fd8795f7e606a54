// SPDX-License-Identifier: Apache-2.0
/** @import { Application, Problem, PublishedURL, Release, Tone, Unit } from "../types.js" */
import { h } from "../core/dom.js";
import { relativeTime } from "../core/format.js";
import { href } from "../core/route.js";
import { commaList, detail, note, time } from "./basics.js";
import { releaseOrigin, verdictBadge } from "./releases.js";
import { badge, stateBar, withError, withoutIdle } from "./states.js";

/** @type {Record<string, Tone>} */
const TONES = { degraded: "bad", unknown: "warn", changing: "busy", running: "good", finished: "good", stopped: "idle" };
/** @type {Record<string, Tone>} */
const URL_TONES = { up: "good", down: "bad", stopped: "idle" };

/** @param {Pick<Unit, "application" | "applicationID">} unit */
export function applicationLink({ application, applicationID }) {
  return applicationID && h("a.name", { href: href("applications", applicationID) }, application);
}

/** @param {Application} application */
export function applicationBadge({ state }) {
  return badge(state, TONES[state]);
}

/**
 * Only an application's status has the leader's verdict.
 * @param {PublishedURL} url
 * @param {Problem[]} problems
 */
function judged({ url, verdict, why, service, state, reason }, problems) {
  if (verdict) return { verdict, why: why ?? reason };
  const outage = problems.find((problem) => problem.kind === "site-down" && [problem.url, ...problem.parts ?? []].includes(url));
  if (outage) return { verdict: "down", why: outage.reason };
  const failing = problems.find(({ kind, unit }) => kind === "site-failing" && unit.replace(/(@.*)?\.\w+$/, "") === service);
  if (state === "unserved" || state === "unused") return { verdict: "down", why: reason };
  if (failing) return { verdict: "down", why: failing.reason };
  return { verdict: reason ? "unknown" : "up", why: reason };
}

/**
 * @param {Application} application
 * @param {Problem[]} problems
 */
export function urlList({ urls }, problems) {
  return urls.map((published) => {
    const { url, certificate } = published;
    const { verdict, why } = judged(published, problems);
    const tone = URL_TONES[verdict] ?? "warn";
    return h("p.url", { key: url },
      /^https?:\/\/[^*]+$/.test(url) ? h("a", { href: url, target: "_blank", rel: "noreferrer" }, url) : h("span", {}, url),
      h("span.tag", { "data-tone": tone, title: certificate !== "none" && `The certificate is ${certificate}` }, verdict),
      why && h("span.detail.reason", { "data-tone": tone === "good" ? "warn" : tone }, why));
  });
}

/** @param {Application} application */
export function noticeList({ notices = [] }) {
  return notices.map(({ topic, state, text, lastGood }) => detail([
    text && state === "good" ? `${topic}: ${text}` : `${topic}${lastGood ? ` ${relativeTime(lastGood)}` : ""}`,
    state !== "good" && h("span.tag", { "data-tone": state === "error" ? "bad" : "warn" }, state),
  ]));
}

/**
 * Whether it is an add-on that needs no attention.
 * @param {Application} application
 */
export function isQuietAddOn({ addOn, state, notices = [] }) {
  return Boolean(addOn) && TONES[state] === "good" && notices.every((notice) => notice.state === "good");
}

/** @param {Application[]} addOns */
export function addOnLine(addOns) {
  return addOns.length > 0 && note(h("span.kind", { "data-tone": "good" }, "Healthy add-ons:"), " ",
    commaList(addOns.map(({ id, name }) => applicationLink({ application: name, applicationID: id }))));
}

/**
 * @param {Application[]} applications
 * @param {Problem[]} problems
 * @param {Release[]} releases  The newest one of each application.
 */
export function applicationList(applications, problems, releases) {
  return h("ul.items.roster.applications", {}, applications.map((application) => {
    const { id, name, directory, state, active, wanted, instances } = application;
    const hasNamesake = applications.some((other) => other.name === name && other.id !== id);
    const release = releases.find((one) => one.application === id);
    return h("li", { key: id },
      h("div", {},
        h("span.strong", {}, applicationLink({ application: hasNamesake ? directory : name, applicationID: id })),
        wanted > 0 && h("span.muted", {}, ` · ${active} of ${wanted} active`),
        urlList(application, problems),
        noticeList(application)),
      release && h("p.release", {},
        h("a.name", { href: href("applications", id, { tab: "releases" }) }, `Release ${release.number}`),
        " ",
        release.verdict !== "done" && verdictBadge(release),
        detail([time(release.created), ` ${releaseOrigin(release)}`])),
      h("p.state", {}, stateBar(withError(withoutIdle(instances), state === "degraded")), applicationBadge(application)));
  }));
}
