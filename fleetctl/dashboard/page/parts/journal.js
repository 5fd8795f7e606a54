// SPDX-License-Identifier: Apache-2.0
// Reads and shows the journals of units, merged over their machines.

/** @import { Instance, JournalPage, JournalValue } from "../types.js" */
import { post, queryString } from "../core/api.js";
import { h } from "../core/dom.js";
import { count, isTemplate, stamp } from "../core/format.js";
import { waitMs } from "../core/live.js";
import { empty, note } from "./basics.js";

const UNITS_MAX = 128;
const PATTERN = /[*/]$/;
export const WARNINGS_AND_WORSE = 0b11111;

// eslint-disable-next-line no-control-regex -- fleetctl makes a message text, but not the other fields.
const CONTROLS = /[\u0000-\u0008\u000b-\u001f\u007f\u202a-\u202e\u2066-\u2069]/g;
// HAProxy's frame around the line of a slow request (examples/publish/bin/configure).
const SLOW_REQUEST = /^\[debug\] slow: type=str <(.*)>$/;

/** @typedef {{number: number, time: string, source: string, isOwn: boolean, priority: number, text: string}} Line */

/**
 * @param {JournalValue} value
 * @returns {string}
 */
export function fieldText(value) {
  if (!Array.isArray(value)) return value ?? "";
  if (value.every((item) => typeof item === "number")) return new TextDecoder().decode(new Uint8Array(value));
  return value.map(fieldText).join("\n");
}

/** @param {Record<string, JournalValue>} entry */
export function messageOf(entry) {
  return fieldText(entry.MESSAGE).trimEnd();
}

/** @param {Record<string, JournalValue>} entry */
function isFromPodman(entry) {
  return [entry._COMM, entry.SYSLOG_IDENTIFIER].some((name) => name === "podman" || name === "conmon");
}

export class Journal {
  /** @type {Line[]} */
  lines = [];
  /** @type {string[]} What the lines may lack, and why. */
  gaps = [];
  showsPodman = false;
  /** Whether the lines are a container's. */
  hasPodman = false;

  #name;
  #isMany;
  #size;
  #search;
  #count = 0;
  /** @type {JournalPage} */
  #position = {};

  /**
   * @param {string} name  A template stands for its instances. It may be a pattern, or an application's "ID/".
   * @param {number} size  Older lines are dropped.
   * @param {{lines: number, priorities?: number, pattern?: string, run?: number, sinceUsec?: number, untilUsec?: number,
   *   oldestFirst?: boolean, machineID?: string}} search  As in POST /journals.
   */
  constructor(name, size, search) {
    this.#name = name;
    this.#isMany = isTemplate(name) || PATTERN.test(name);
    this.#size = size;
    this.#search = search;
  }

  /**
   * Reads the last lines or, after the first call, the new ones.
   * @param {AbortSignal} signal
   * @param {Pick<Instance, "name">[]} [instances]  Those of a template or pattern. The leader adds the ones that start later.
   */
  async read(signal, instances = []) {
    const { cursor, askedUsec, followed } = this.#position;
    const own = PATTERN.test(this.#name) ? [] : [this.#name];
    const units = followed?.length ? followed : [...new Set([...instances.map(({ name }) => name), ...own])];
    const follow = this.#isMany ? [this.#name.replace("@.", "@*.")] : [];
    const { machineID, ...search } = this.#search;
    /** @type {JournalPage} */
    const page = await post(`journals${queryString({ past: "yes", followSinceUsec: askedUsec, machineID })}`,
      { ...search, fields: this.showsPodman ? "all" : undefined,
        units: units.slice(0, UNITS_MAX), follow, cursor, waitMs: cursor ? waitMs() : 0 }, signal);
    this.#position = { cursor: page.cursor ?? cursor, askedUsec: askedUsec ?? page.askedUsec, followed: page.followed };
    const entries = page.entries ?? [];
    this.hasPodman ||= entries.some(isFromPodman);
    const lines = [...this.lines, ...entries.map((entry) => this.#line(entry, page))];
    this.lines = search.oldestFirst ? lines.slice(0, this.#size) : lines.slice(-this.#size);
    this.gaps = [...(page.machines ?? []), ...(page.notAsked ?? [])]
      .flatMap(({ hostname, machineID, error }) => (error ? [`${hostname ?? machineID?.slice(0, 8)}: ${error}`] : []));
    if (page.machinesLeftOut) this.gaps.push(`${count(page.machinesLeftOut, "more machine")}: choose one instance`);
    if (page.unitsLeftOut || units.length > UNITS_MAX) this.gaps.push("further instances: choose one instance");
    return this;
  }

  /**
   * @param {Record<string, JournalValue>} entry
   * @param {JournalPage} page
   * @returns {Line}
   */
  #line(entry, page) {
    const machine = page.machines?.find(({ machineID }) => machineID === entry._MACHINE_ID);
    const unit = fieldText(entry._SYSTEMD_UNIT);
    const isOwn = unit !== "init.scope";
    const program = isOwn && this.#isMany ? unit.replace(/\.\w+$/, "") : fieldText(entry.SYSLOG_IDENTIFIER);
    return {
      number: this.#count++,
      time: stamp(Number(entry.__REALTIME_TIMESTAMP) / 1000),
      source: `${machine?.hostname ?? fieldText(entry._HOSTNAME)} ${program}`.replace(CONTROLS, ""),
      isOwn,
      priority: Number(entry.PRIORITY ?? 6),
      text: messageOf(entry).replace(SLOW_REQUEST, "slow: $1"),
    };
  }
}

/** @param {Line} line */
function lineView({ number, time, source, isOwn, priority, text }) {
  return h("p", { key: number, "data-tone": priority <= 3 ? "bad" : priority === 4 && "warn" },
    h("span.stamp", {}, time, " "),
    h("span.source", { title: source }, source, " "),
    h("span.text", { "data-systemd": !isOwn }, text));
}

/**
 * @param {Journal} journal
 * @param {string} nothing  The text for an empty journal.
 */
export function journalView({ lines, gaps }, nothing) {
  return [
    [...new Set(gaps)].map((gap) => note(`Without ${gap}`)),
    lines.length === 0 ? empty(nothing) :
      h("div.journal", { tabindex: 0, role: "group", "aria-label": "Journal lines" },
        h("div", { "--source": `${Math.max(...lines.map(({ source }) => source.length))}ch` }, lines.map(lineView))),
  ];
}
