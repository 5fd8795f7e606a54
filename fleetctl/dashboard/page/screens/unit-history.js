// SPDX-License-Identifier: Apache-2.0
// The revisions of a unit, and their unit files. Replicas have those of their template.

/** @import { Context, Overview, Revision, Tab } from "../types.js" */
import { get } from "../core/api.js";
import { h } from "../core/dom.js";
import { imageName, releaseName } from "../core/format.js";
import { Resource } from "../core/resource.js";
import { href } from "../core/route.js";
import { card, detail, empty, loaded, table, time } from "../parts/basics.js";
import { badge } from "../parts/states.js";

/**
 * If only the instances of a template are stored, its row has no "global", and the first instance stands for it.
 * @param {Overview} overview
 */
function storedName({ units: [unit] = [], instances: [first] = [] }) {
  return (unit?.global === undefined ? first?.name : unit.name) ?? "";
}

/** @param {Overview} overview */
function historyPath(overview) {
  const [unit] = overview.units ?? [];
  const name = unit?.template && unit.revision === undefined ? unit.template : storedName(overview);
  return `history/${encodeURIComponent(name)}`;
}

/**
 * @param {Context} context
 * @returns {Tab}
 */
export function revisionsTab({ route }) {
  /** @type {Resource<Revision[]>} */
  const history = new Resource(async (signal, overview) => {
    const { revisions = [] } = await get(historyPath(overview), {}, signal);
    return revisions.reverse();
  });
  const fileLink = (/** @type {Revision} */ { revision }) =>
    h("a", { href: href("units", route.name, { tab: "file", revision }) }, `Revision ${revision}`);
  const details = (/** @type {Revision} */ one) => [releaseName(one), imageName(one), one.message, one.reason].map(detail);
  return {
    resources: () => [history],
    view: () => card("Revisions", loaded(history, (revisions) => revisions.length === 0 ? empty("No revisions are recorded.") :
      table(revisions, ({ revision }) => revision, [
        { title: "Rollout", class: "tight", cell: ({ state }) => badge(state) },
        { title: "Revision", cell: (one) => [fileLink(one), details(one)] },
        { title: "By", class: "wide", cell: ({ user, login }) => login ? [login, detail(`as ${user}`)] : user },
        { title: "Created", class: "tight number", cell: ({ created }) => time(created) },
      ]))),
  };
}

/** @param {string} line */
function fileLine(line) {
  const [, key, rest] = /^([\w-]+=)(.*)$/.exec(line) ?? [];
  if (key) return [h("span.option", {}, key), `${rest}\n`];
  return line.startsWith("[") ? h("strong", {}, `${line}\n`) : `${line}\n`;
}

/** @param {{section: string, name: string, value?: string}[]} options */
function fileText(options) {
  return options.map(({ section, name, value = "" }, index) => {
    const head = section === options[index - 1]?.section ? "" : `\n[${section}]\n`;
    return `${head}${name}=${value}\n`;
  }).join("");
}

/**
 * @param {Context} context
 * @returns {Tab}
 */
export function fileTab({ route }) {
  const revision = route.params.get("revision");
  /** @type {Resource<string>} */
  const file = new Resource(async (signal, overview) => {
    if (revision) return (await get(historyPath(overview), { revision }, signal)).unitFile;
    return fileText((await get(`units/${encodeURIComponent(storedName(overview))}`, {}, signal)).options ?? []);
  });
  return {
    resources: () => [file],
    view: () => card(revision ? `Unit file of revision ${revision}` : "Unit file",
      loaded(file, (text) => h("pre.file", {}, text.trim().split("\n").map(fileLine)))),
  };
}
