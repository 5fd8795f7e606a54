// SPDX-License-Identifier: Apache-2.0
// The journal of a unit, of an application, or of one run of a job.

/** @import { Child } from "../core/dom.js" */
/** @import { Context, Overview, Tab } from "../types.js" */
import { h } from "../core/dom.js";
import { fleetctl } from "../core/format.js";
import { Resource } from "../core/resource.js";
import { card, command, loaded, note } from "../parts/basics.js";
import { choiceFilter, textFilter } from "../parts/filters.js";
import { Journal, journalView, WARNINGS_AND_WORSE } from "../parts/journal.js";

const FIRST_LINES = 200;
const LINES_MAX = 1000;

/**
 * @param {Context} context
 * @param {string} name  As Journal takes it.
 * @param {(overview: Overview) => {name: string}[] | undefined} membersOf  The units that the name stands for at first.
 */
export function followedJournal({ route, redraw }, name, membersOf) {
  const run = Number(route.params.get("run")) || undefined;
  const journal = new Journal(name, LINES_MAX, {
    lines: FIRST_LINES,
    run,
    pattern: route.params.get("grep") ?? "",
    priorities: route.params.get("priority") ? WARNINGS_AND_WORSE : 0,
  });
  journal.showsPodman = Boolean(route.params.get("podman"));
  const resource = new Resource((signal, overview) => journal.read(signal, membersOf(overview)), { maxAgeMs: 0 });
  /** @type {Child} What the user has paused; a request that is under way must not change it. */
  let paused;
  const lines = () => loaded(resource, () => journalView(journal, "No lines match."));
  const toggle = () => {
    paused = paused ? undefined : lines();
    redraw();
  };
  return {
    resources: () => (paused ? [] : [resource]),
    /** @param {string} argument  The name for fleetctl. */
    view: (argument) => card(run ? `Output of run ${run}` : "Journal",
      [paused ?? lines(), note(command(fleetctl("journal", run ? `--run=${run}` : "-f", argument)))],
      h("div.actions", {},
        textFilter(route, "grep", "Regular expression", { whileTyping: false }),
        choiceFilter(route, "priority", "Priority", [["", "All lines"], ["warning", "Warnings and errors"]]),
        (journal.hasPodman || journal.showsPodman) &&
          choiceFilter(route, "podman", "Podman's events", [["", "Without Podman's events"], ["yes", "With Podman's events"]]),
        h("button.button", { type: "button", onclick: toggle }, paused ? "Follow" : "Pause"))),
  };
}

/**
 * @param {Context} context
 * @returns {Tab}
 */
export function journalTab(context) {
  const { name } = context.route;
  const { resources, view } = followedJournal(context, name, ({ instances }) => instances);
  return { resources, view: () => view(name) };
}
