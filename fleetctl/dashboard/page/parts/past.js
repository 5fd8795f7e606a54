// SPDX-License-Identifier: Apache-2.0
// The past of the cluster, an application or a machine: the charts of a period, with its events, slow requests and journal.

/** @import { ClusterEvent, Context, Mark, Overview, Period, Scope } from "../types.js" */
import { asApiError, get } from "../core/api.js";
import { h } from "../core/dom.js";
import { sentence, stamp } from "../core/format.js";
import { around, HOUR, lastPeriod, RANGES, readPeriod, SCRAPE_MS } from "../core/period.js";
import { Resource } from "../core/resource.js";
import { hrefWith } from "../core/route.js";
import { callout, card, command, detail, loaded, note } from "./basics.js";
import { chartView } from "./chart.js";
import { choiceFilter } from "./filters.js";
import { Journal, journalView } from "./journal.js";
import { backends, loadCharts } from "./series.js";
import { toneOf } from "./states.js";
import { eventSubject, eventText } from "./timeline.js";

export const PROXY = "publish-proxy.service";
const MARKS_MAX = 200;
const LABELS_MAX = 9;
const LINES_MAX = 100;
const REFRESH_MAX_MS = 45000; // An idle stream ends after a minute.
const MARKED = new Map([
  ["unit.changed", "Release"], ["rollout.failed", "Failed release"], ["unit.failed-over", "Failover"], ["unit.moved", "Move"],
  ["unit.crashed", "Crash"], ["problem.began", "Problem"], ["machine.lost", "Lost machine"], ["machine.rebooted", "Reboot"],
]);

/** @type {{scope: string, value: Awaited<ReturnType<typeof loadCharts>>} | undefined} It stays while another period loads. */
let latest;

/**
 * @param {Scope} scope
 * @param {Period} period
 * @param {AbortSignal} signal
 * @returns {Promise<Mark[]>}
 */
async function loadMarks({ application, machineID }, { from, to }, signal) {
  const kinds = [...MARKED.keys()];
  const ofKind = (/** @type {string} */ prefix) => ({ kind: kinds.filter((kind) => kind.startsWith(prefix)) });
  // A machine's loss names no unit, and a release names no machine.
  const filters = application ? [{ unit: `${application.id}/` }, ofKind("machine.")] :
    machineID ? [{ machineID }, ofKind("unit.changed")] : [{}];
  /** @type {Map<number, ClusterEvent>} */
  const events = new Map();
  for (const filter of filters) {
    const params = { kind: kinds, since: from, until: to, last: MARKS_MAX, routine: application ? "" : "no", ...filter };
    for (const event of (await get("events", params, signal)).events) events.set(event.number, event);
  }
  return [...events.values()].sort((a, b) => b.number - a.number).slice(0, MARKS_MAX).map((event, index) => ({
    ...event,
    label: index < LABELS_MAX ? index + 1 : undefined,
    tone: event.severity === "info" ? "busy" : toneOf(event.severity),
    text: [MARKED.get(event.kind), event.unit || event.hostname, eventText(event)].filter(Boolean).join(" "),
  }));
}

/**
 * @param {Mark[]} marks
 * @param {Period} period
 */
function markList(marks, period) {
  return marks.length === 0 ? note("None in this period.") : [
    h("ol.items.timeline.marks", {}, marks.map((mark) => h("li", { key: mark.number },
      h("div", {}, h("span.kind", { "data-tone": mark.tone }, mark.label && `${mark.label}. `, MARKED.get(mark.kind)), " ",
        eventSubject(mark), detail(eventText(mark))),
      h("a.stamp", { href: hrefWith({ period: around(period, mark.at) }) }, stamp(mark.at))))),
    marks.length === MARKS_MAX && note(`These are the latest ${MARKS_MAX}. Choose a shorter period for earlier ones.`),
  ];
}

/**
 * @param {Context["route"]} route
 * @param {string} title
 * @param {Resource<Journal>} journal
 * @param {string} nothing
 */
function journalCard(route, title, journal, nothing) {
  return card(title, loaded(journal, (value) => journalView(value, nothing)),
    choiceFilter(route, "first", `${title}: lines`, [["", `Last ${LINES_MAX} lines`], ["yes", `First ${LINES_MAX} lines`]]));
}

/** @param {Period} period */
function periodChoice({ range, from, to }) {
  return h("header.periods", {},
    h("h2", {}, range ? `The last ${range}` : `${stamp(from)} to ${stamp(to)}`),
    h("nav.chips", { "aria-label": "Period" }, [...RANGES.keys()].map((one) =>
      h("a", { href: hrefWith({ period: one }), "aria-current": one === range && "true" }, one))),
    detail("To choose a period, click or drag in a chart; or use the arrow keys, Shift and Enter."));
}

/**
 * Without a choice, it is the last day, unless the history is shorter than an hour.
 * @param {Scope} scope
 * @param {string} chosen
 * @param {AbortSignal} signal
 */
async function loadChosen(scope, chosen, signal) {
  const value = await loadCharts(scope, readPeriod(chosen), signal);
  const isLong = value.charts.some(({ lines }) => lines.some(({ values }) => Math.min(...values.keys()) < value.period.to - HOUR));
  return chosen || isLong ? value : loadCharts(scope, lastPeriod("hour"), signal);
}

/**
 * @param {Context} context
 * @param {(overview: Overview) => Scope} scopeOf
 */
export function pastOf({ route, redraw }, scopeOf) {
  const chosen = route.params.get("period") ?? "";
  const scope = [route.section, route.name].join();
  const extent = { lines: LINES_MAX, oldestFirst: route.params.has("first") };
  const shared = { cursor: {}, colours: new Map(), redraw };
  let [period, failure] = [readPeriod(chosen), ""];
  const often = { maxAgeMs: period.step > SCRAPE_MS ? REFRESH_MAX_MS : SCRAPE_MS, cause: () => null };
  const seldom = { maxAgeMs: period.range ? 4 * period.step : Infinity, cause: () => period.range === "hour" && period.to };
  // Its value says whether the cluster has the add-on. A failed stream is not tried each second, because it may cost an ssh login.
  const charts = new Resource(async (signal, overview) => {
    if (!(await get("overview", { unit: "metrics.service", list: "units" }, signal)).units?.length) return false;
    try {
      latest = { scope, value: await loadChosen(scopeOf(overview), chosen, signal) };
      [period, failure] = [latest.value.period, ""];
      return true;
    } catch (error) {
      if (signal.aborted) throw error;
      [latest, failure] = [undefined, asApiError(error).message];
      return asApiError(error).status !== 404;
    }
  }, often);
  const marks = new Resource((signal, overview) => loadMarks(scopeOf(overview), period, signal), often);
  const within = () => ({ ...extent, sinceUsec: period.from * 1000, untilUsec: period.to * 1000 });
  const slow = new Resource((signal, overview) => {
    const pattern = `[0-9] ${backends(scopeOf(overview))} .* after `;
    return new Journal(PROXY, LINES_MAX, { ...within(), pattern }).read(signal);
  }, seldom);
  const journal = new Resource(async (signal, overview) => {
    const { application, machineID } = scopeOf(overview);
    /** @type {Overview} */
    const { units = [] } = await get("overview", { applicationID: application?.id, machineID, list: "units" }, signal);
    const lines = new Journal(application ? `${application.id}/` : "*@*", LINES_MAX, { ...within(), machineID });
    // The charts know the units that have left since. The proxy's lines would crowd out all others.
    const charted = latest?.value.charts.flatMap((chart) => chart.lines).filter(({ unit }) => unit) ?? [];
    const others = [...units, ...charted].filter(({ name }) => name !== PROXY);
    return others.length > 0 ? lines.read(signal, others) : lines;
  }, seldom);
  return {
    resources: (/** @type {Overview} */ overview) =>
      (charts.value ? [charts, marks, ...(backends(scopeOf(overview)) ? [slow] : []), journal] : [charts]),
    view(/** @type {Overview} */ overview) {
      const shown = latest?.scope === scope ? latest.value : undefined;
      if (charts.value === false) return h("p.muted", {}, "For charts of the past, run ", command("fleetctl add --now metrics"));
      if (!charts.value && !shown) return loaded(charts, () => null);
      return [
        periodChoice(period),
        (failure || charts.error) && callout("warn", `Cannot load the charts: ${sentence(failure || charts.error)}`),
        shown && h("div.charts", { "aria-busy": !charts.value && "true" },
          shown.charts.map((chart) => chartView(chart, { period: shown.period, marks: marks.value ?? [], ...shared }))),
        shown && shown.unread.length > 0 &&
          detail(`Requests may be missing: at times, the proxy on ${shown.unread.join(", ")} has not sent its counters.`),
        card("Releases, failovers and problems", loaded(marks, (list) => markList(list, period)),
          detail(marks.value && `${marks.value.length} in all`)),
        backends(scopeOf(overview)) &&
          journalCard(route, "Slow and failed requests", slow, "The proxies have logged none in this period."),
        journalCard(route, "Journal", journal, "No lines in this period."),
      ];
    },
  };
}
