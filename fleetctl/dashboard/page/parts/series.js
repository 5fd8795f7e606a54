// SPDX-License-Identifier: Apache-2.0
// Which charts there are, and their queries to the add-on "metrics".

/** @import { Chart, Period, Scope, Series } from "../types.js" */
import { querySeries } from "../core/api.js";
import { bytes, clusterTime } from "../core/format.js";
import { SCRAPE_MS } from "../core/period.js";
import { href } from "../core/route.js";

const rounded = (/** @type {number} */ value) => Number(value.toPrecision(value < 1 ? 2 : 3));
/** @satisfies {Record<string, Chart["scale"]>} */
const SCALES = {
  rate: { least: 1, base: 10, format: (value) => `${rounded(value)}` },
  time: { least: 0.01, base: 10, format: (value) => (value < 1 ? `${rounded(value * 1000)} ms` : `${rounded(value)} s`) },
  cores: { least: 0.1, base: 10, format: (value) => `${Number((value * 100).toFixed(1))} %` },
  share: { least: 1, base: 10, format: (value) => `${Math.round(value * 100)} %` },
  size: { least: 2 ** 20, base: 2, format: bytes },
};

/**
 * A regular expression for the proxies' backends, whose names are SERVICE.PORT. "": the scope has no requests.
 * @param {Scope} scope
 */
export function backends({ application, hasProxies }) {
  const services = hasProxies ? "[a-z0-9_-]+" : [...new Set(application?.urls.map(({ service }) => service))].join("|");
  return services && `(${services})[.][0-9]+`;
}

/**
 * Each window covers its whole step, so that no sample falls between two points.
 * @param {Scope} scope
 * @param {Period} period
 * @returns {(Omit<Chart, "lines"> & {query: string, sum?: string, isOptional?: boolean})[]}
 */
function describe(scope, { from, to, step }) {
  const place = `job="usage"${scope.machineID ? `,machine_id=${JSON.stringify(scope.machineID)}` : ""}`;
  const units = `{${place}${scope.application ? `,application=${JSON.stringify(scope.application.name)}` : ""}}`;
  const sites = `{job="",proxy=~${JSON.stringify(backends(scope))}}`;
  const over = (/** @type {string} */ how, /** @type {string} */ series) => `${how}_over_time(${series}[${step + 1000}ms])`;
  const share = (/** @type {string} */ how, /** @type {string} */ part, /** @type {string} */ whole) =>
    `clamp_max(${over(how, `fleet_machine_${part}{${place}}`)} / ${over("max", `fleet_machine_${whole}{${place}}`)}, 1)`;
  const counted = (/** @type {string} */ name) => ({
    scale: SCALES.rate,
    query: `60 * ${over("avg", name + sites)}`,
    sum: `${SCRAPE_MS / 1000} * sum(sum_over_time(${name}${sites}[${to - from}ms]))`,
  });
  const ofSites = [
    { title: "Requests", caption: "Per minute, at all proxies.", ...counted("proxy:fleet_requests:irate") },
    { title: "Failures", caption: "Responses with a status of 500 or more, per minute.", ...counted("proxy:fleet_failures:irate") },
    { title: "Mean response time", caption: "Of each proxy's last 500 requests or so: it lags.", scale: SCALES.time,
      query: over("max", `proxy:fleet_response_seconds:mean${sites}`) },
    { title: "Longest response time", caption: "The maximum since the proxies' last reload.", scale: SCALES.time,
      query: over("max", `proxy:fleet_response_seconds:max${sites}`) },
  ];
  // rate() needs a sample before the step, and must not reach into a gap. Only a part of the last step has passed.
  const time = `fleet_unit_cpu_seconds_total${units}`;
  const windowS = (step + SCRAPE_MS) / 1000 + 1;
  const passed = `scalar(clamp_max(vector(1 + (${Math.ceil((clusterTime() + SCRAPE_MS) / 1000)} - time()) / ${windowS}), 1))`;
  const inStep = step < 8 * SCRAPE_MS ? ` and ${over("count", time)}` : "";
  const ofUnits = [
    { title: "Processor by unit", caption: "100 % is one core.", scale: SCALES.cores,
      query: `sum by (unit) (rate(${time}[${windowS}s])${inStep}) / ${passed}` },
    { title: "Memory by unit", caption: "Without the file cache; of a global unit, the largest copy.", scale: SCALES.size,
      query: `max by (unit) (${over("max", `fleet_unit_memory_bytes${units}`)})` },
    { title: "Data by unit", caption: "The disk space of sticky units.", scale: SCALES.size, isOptional: true,
      query: `max by (unit) (${over("max", `fleet_unit_data_bytes${units}`)})` },
  ];
  const ofMachines = [
    { title: "Processor by machine", caption: "All programs; 100 % is all cores.",
      query: share("avg", "used_cpu_cores", "total_cpu_cores") },
    { title: "Memory by machine", caption: "All programs, without the file cache.",
      query: share("max", "used_memory_bytes", "total_memory_bytes") },
    { title: "Disk by machine", caption: "The used part of the fullest disk.",
      query: `1 - ${share("min", "disk_free_bytes", "disk_size_bytes")}` },
  ].map((chart) => ({ ...chart, scale: SCALES.share }));
  return scope.machineID ? [...ofMachines, ...ofUnits] : [...(backends(scope) ? ofSites : []), ...ofUnits, ...ofMachines];
}

/**
 * @param {Series} series
 * @param {Period} period
 */
function lineOf({ metric: { unit, proxy, machine, machine_id: id }, values: pairs = [] }, { range, from, to }) {
  const values = new Map(pairs.flatMap(([at, text]) => (Number.isFinite(Number(text)) ? [[at * 1000, Number(text)]] : [])));
  return {
    name: unit ?? proxy ?? machine ?? "",
    href: unit ? href("units", unit) : id && href("machines", id, { top: "charts", period: range || `${from}-${to}` }),
    unit,
    values,
    peak: Math.max(...values.values()),
  };
}

/**
 * 'unread' are the machines whose proxies have missed a scrape.
 * @param {Scope} scope
 * @param {Period} period
 * @param {AbortSignal} signal
 * @returns {Promise<{period: Period, charts: Chart[], unread: string[]}>}
 */
export async function loadCharts(scope, period, signal) {
  const { from, to, step } = period;
  const described = describe(scope, period);
  const missed = backends(scope) && `min by (machine) (min_over_time(up{job="proxies"}[${to - from}ms])) == 0`;
  const queries = [
    ...described.map(({ query }) => ({ query, start: (from + step) / 1000, end: to / 1000, step: step / 1000 })),
    ...[missed, ...described.map(({ sum }) => sum)].flatMap((query) => (query ? [{ query, time: to / 1000 }] : [])),
  ];
  const results = await querySeries(queries, signal);
  const resultOf = (/** @type {string | undefined} */ text) => results[queries.findIndex(({ query }) => query === text)] ?? [];
  const charts = described.map((chart) => ({
    ...chart,
    lines: resultOf(chart.query).map((one) => lineOf(one, period)).filter(({ values }) => values.size > 0)
      .sort((a, b) => b.peak - a.peak),
    total: resultOf(chart.sum).map(({ value }) => Math.round(Number(value?.[1])))[0],
  }));
  return {
    period,
    charts: charts.filter(({ isOptional, lines }) => !isOptional || lines.length > 0),
    unread: resultOf(missed).map(({ metric }) => metric.machine ?? ""),
  };
}
