// SPDX-License-Identifier: Apache-2.0
// What surrounds every screen: the navigation, the state of the connection, and the banner for outdated data.

/** @import { ApiError } from "../core/api.js" */
/** @import { Child } from "../core/dom.js" */
/** @import { Live } from "../core/live.js" */
/** @import { Route, Session } from "../types.js" */
import { h } from "../core/dom.js";
import { duration, sentence } from "../core/format.js";
import { href } from "../core/route.js";
import { command } from "./basics.js";
import { icon } from "./icons.js";
import { openSearch } from "./search.js";

const SECTIONS = /** @type {const} */ ([
  ["", "Overview", "overview"],
  ["units", "Units", "units"],
  ["machines", "Machines", "machines"],
  ["charts", "Charts", "charts"],
  ["jobs", "Jobs", "jobs"],
  ["services", "Services", "services"],
  ["events", "Events", "events"],
]);

const LOCAL_SOCKET = /^\/\S*$/;

const logo = () => h("img", { src: "icon.svg", alt: "", width: 28, height: 28 });

export function focusMain() {
  document.querySelector("main")?.focus({ preventScroll: true });
}

/**
 * @param {Route} route
 * @param {Live} live
 */
function navigation(route, { overview }) {
  const problems = overview ? overview.causeCount ?? overview.errors + overview.warnings : 0;
  const current = route.section === "applications" ? "" : route.section; // The overview lists them.
  return h("nav", { "aria-label": "Sections" }, SECTIONS.map(([section, title, picture]) =>
    h("a", { href: href(section), "aria-current": section === current && "page" },
      icon(picture),
      title,
      section === "" && problems > 0 &&
        h("span.counter", { "data-tone": overview?.errors ? "bad" : "warn" }, problems, h("span.unseen", {}, " problems")))));
}

/** @param {ApiError} failure */
function failureTitle({ status, reason }) {
  if (reason === "no-leader") return "The cluster has no leader.";
  if (status === 400) return "The filter is invalid.";
  if (status === 404) return "The dashboard needs fleet 2.10.0 or newer on the leader.";
  return status === 0 || status === 502 ? "The connection is lost." : "The cluster cannot be read.";
}

/**
 * @param {Route} route
 * @param {Live} live
 */
function banner(route, { failure, overview, confirmedAt }) {
  return failure && h("div.banner", { "data-tone": "warn" },
    icon("warn"),
    h("div", {},
      h("strong", { role: "alert" }, failureTitle(failure)),
      overview && ` The data below is ${duration(Date.now() - confirmedAt)} old.`,
      h("span.detail", {}, "Reason: ", sentence(failure.message), failure.status !== 400 && " The page keeps trying.")),
    failure.reason === "no-leader" && command("fleetctl list-members"),
    failure.status === 400 && h("a.button", { href: href(route.section, route.name) }, "Clear the filters"));
}

/**
 * @param {Route} route
 * @param {Session} session
 * @param {Live} live
 * @param {Child} content
 */
export function frame(route, session, live, content) {
  return [
    h("header.sidebar", {},
      h("button.button.skip", { type: "button", onclick: focusMain }, "Skip to the content"),
      h("a.brand", { href: href("") }, logo(), "fleet"),
      h("button.find", { type: "button", "aria-keyshortcuts": "/", onclick: openSearch },
        icon("search"), "Search", h("kbd", { "aria-hidden": "true" }, "/")),
      navigation(route, live),
      h("div.connection", { title: session.endpoint },
        h("span.kind", { "data-tone": live.failure ? "warn" : "good" }, live.failure ? "Not live" : "Live"),
        h("span.detail", {}, session.allowChanges ? "Changes allowed" : "Read-only", ` · ${session.version}`),
        !LOCAL_SOCKET.test(session.endpoint) && h("span.detail", {}, session.endpoint))),
    h("main", { tabindex: -1 },
      banner(route, live),
      h("div.screen", { key: `${route.section}/${route.name}`, "data-outdated": Boolean(live.failure) }, content)),
  ];
}

/**
 * The page without a session.
 * @param {ApiError} failure
 */
export function gate({ reason, message }) {
  const needsLink = reason === "bad-key";
  return h("main.gate", {},
    logo(),
    h("h1", {}, needsLink ? "You need a new link" : "The dashboard is unavailable"),
    h("p", {}, needsLink ? "A link works once, and only for a short time. Press Enter in the terminal that runs this command:" :
      sentence(message)),
    command("fleetctl dashboard"));
}
