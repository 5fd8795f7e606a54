// SPDX-License-Identifier: Apache-2.0
// One application: its name and state, above its tabs.

/** @import { Resource } from "../core/resource.js" */
/** @import { ApplicationTab, Context, Release, Screen } from "../types.js" */
import { h } from "../core/dom.js";
import { fleetctl } from "../core/format.js";
import { href } from "../core/route.js";
import { applicationBadge } from "../parts/applications.js";
import { card, command, detail, emptyCard, heading, note, tabs } from "../parts/basics.js";
import { pastOf } from "../parts/past.js";
import { releaseList, releasesResource } from "../parts/releases.js";
import { undoButton } from "../parts/undo.js";
import { statusTab } from "./application-status.js";
import { followedJournal } from "./unit-journal.js";

/**
 * @param {Context} _
 * @param {Resource<Release[] | null>} releases
 * @returns {ApplicationTab}
 */
function releasesTab(_, releases) {
  return {
    resources: () => [],
    view: (_, { name }) => card("Releases", [releaseList(releases), note(command(fleetctl("list-releases", `${name}/`)))]),
  };
}

/**
 * @param {Context} context
 * @returns {ApplicationTab}
 */
function journalTab(context) {
  const journal = followedJournal(context, `${context.route.name}/`, ({ units }) => units);
  return { resources: journal.resources, view: (_, { name }) => journal.view(`${name}/`) };
}

/**
 * @param {Context} context
 * @returns {ApplicationTab}
 */
function chartsTab(context) {
  return pastOf(context, ({ applications: [application] = [] }) => ({ application }));
}

const TABS = /** @type {const} */ ([
  { key: "", title: "Status", open: statusTab },
  { key: "releases", title: "Releases", open: releasesTab },
  { key: "journal", title: "Log", open: journalTab },
  { key: "charts", title: "Charts", open: chartsTab },
]);

/**
 * @param {Context} context
 * @returns {Screen}
 */
export function applicationScreen(context) {
  const { name: id, params } = context.route;
  const { key: chosen, open } = TABS.find(({ key }) => key === params.get("tab")) ?? TABS[0];
  const releases = releasesResource({ application: id });
  const tab = open(context, releases);
  const above = h("a", { href: href("") }, "Overview");
  return {
    query: { applicationID: id, list: chosen ? "units" : ["units", "problems"], offset: params.get("offset") ?? "" },
    resources: (overview) => (overview.applications?.length ? [releases, ...tab.resources(overview)] : []),
    view(overview) {
      const [application] = overview.applications ?? [];
      if (!application) return [heading("Unknown application", { above }), emptyCard("The cluster has no such application.")];
      const { name, active, wanted, reason } = application;
      const isExplained = !chosen && overview.units?.some((unit) => unit.reason); // By the rows of the services.
      return [
        heading(name, {
          above,
          beside: applicationBadge(application),
          below: [`${active} of ${wanted} instances are active.`, !isExplained && detail(reason)],
          actions: context.session.allowChanges && Boolean(releases.value?.length) && undoButton(application),
        }),
        tabs("Parts of the application", TABS, chosen, (tab) => href("applications", id, { tab })),
        tab.view(overview, application),
      ];
    },
  };
}
