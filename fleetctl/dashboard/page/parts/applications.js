// SPDX-License-Identifier: Apache-2.0
/** @import { Application, Tone, Unit } from "../types.js" */
import { h } from "../core/dom.js";
import { relativeTime } from "../core/format.js";
import { href } from "../core/route.js";
import { commaList, detail, note } from "./basics.js";
import { badge, stateBar, withError, withoutIdle } from "./states.js";

/** @type {Record<string, Tone>} */
const TONES = { degraded: "bad", unknown: "warn", changing: "busy", running: "good", finished: "good", stopped: "idle" };

/** @param {Pick<Unit, "application" | "applicationID">} unit */
export function applicationLink({ application, applicationID }) {
  return applicationID && h("a.name", { href: href("units", "", { applicationID }) }, application);
}

/** @param {Application} application */
export function applicationBadge({ state }) {
  return badge(state, TONES[state]);
}

/** @param {Application} application */
export function urlList({ urls }) {
  return urls.map(({ url, certificate, reason }) => detail([
    /^https?:\/\/[^*]+$/.test(url) ? h("a.name", { href: url, target: "_blank", rel: "noreferrer" }, url) : url,
    (reason || certificate !== "none") &&
      h("span.tag", { "data-tone": reason ? "warn" : "good" }, reason ?? `certificate ${certificate}`),
  ]));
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

/** @param {Application[]} applications */
export function applicationList(applications) {
  return h("ul.items.roster", {}, applications.map((application) => {
    const { id, name, directory, state, active, wanted, instances } = application;
    const hasNamesake = applications.some((other) => other.name === name && other.id !== id);
    return h("li", { key: id },
      h("div", {},
        h("span.strong", {}, applicationLink({ application: hasNamesake ? directory : name, applicationID: id })),
        wanted > 0 && h("span.muted", {}, ` · ${active} of ${wanted} active`),
        urlList(application),
        noticeList(application)),
      stateBar(withError(withoutIdle(instances), state === "degraded")),
      applicationBadge(application));
  }));
}
