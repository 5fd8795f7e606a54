// SPDX-License-Identifier: Apache-2.0
// Draws one chart. The charts of a screen share a cursor, with which the user reads values and chooses a period.

/** @import { Chart, ChartLine, Mark, Period } from "../types.js" */
import { h } from "../core/dom.js";
import { stamp } from "../core/format.js";
import { around, ticks } from "../core/period.js";
import { hrefWith } from "../core/route.js";
import { detail } from "./basics.js";

const LINES_MAX = 6;
const COLOURS = 9; // As in style.css.
const DRAG_MIN = 0.02; // Of the width. A shorter drag is a click.
const MOVES =
  new Map([["ArrowLeft", -1], ["ArrowRight", 1], ["PageDown", -20], ["PageUp", 20], ["Home", -Infinity], ["End", Infinity]]);

/** @typedef {{at?: number, anchor?: number}} Cursor  'anchor' is where a selection has begun. */

/**
 * @param {Period} period
 * @param {number} at
 */
function percent({ from, to }, at) {
  return (100 * (at - from)) / (to - from);
}

/**
 * Each value is a level across its step. So a single one is visible, and a step without a value stays empty.
 * @param {ChartLine} line
 * @param {Period} period
 * @param {number} top
 */
function outline({ values }, period, top) {
  const x = (/** @type {number} */ at) => percent(period, at).toFixed(2);
  const y = (/** @type {number} */ value) => (100 - (100 * value) / top).toFixed(1);
  return [...values].map(([at, value]) =>
    `${values.has(at - period.step) ? "V" : `M${x(at - period.step)} `}${y(value)}H${x(at)}`).join("");
}

/**
 * The area below an outline. It draws the eye to a short job, which is only a dash otherwise.
 * @param {string} path
 */
function area(path) {
  return path.replace(/M(\S+) ([^M]+)/g, "M$1 100V$2V100Z");
}

/**
 * Returns the name that has each colour. A name keeps its colour from other charts, unless a higher line has it.
 * @param {ChartLine[]} lines
 * @param {Map<string, number>} known  It gains the new names.
 */
function assignColours(lines, known) {
  const owners = Array.from({ length: COLOURS }, () => "");
  for (const { name } of lines) {
    const wanted = known.get(name) ?? known.size % COLOURS;
    known.set(name, wanted);
    owners[owners[wanted] ? owners.indexOf("") : wanted] = name;
  }
  return owners;
}

/**
 * A round value for the upper edge.
 * @param {Chart} chart
 */
function topOf({ lines, scale: { least, base } }) {
  const peak = Math.max(lines[0]?.peak ?? 0, least);
  const power = base ** Math.floor(Math.log(peak) / Math.log(base));
  return power * ([1, 1.5, 2, 3, 4, 6, 8].find((factor) => factor * power >= peak) ?? base);
}

/**
 * @param {Period} period
 * @param {Cursor} cursor
 * @param {() => void} redraw
 */
function controls(period, cursor, redraw) {
  const { from, to, step } = period;
  const move = (/** @type {number | undefined} */ at, /** @type {number | undefined} */ anchor) => {
    Object.assign(cursor, { at: at && Math.min(Math.max(Math.ceil(at / step) * step, from + step), to), anchor });
    redraw();
  };
  const timeOf = (/** @type {PointerEvent} */ event) => {
    const { left, width } = /** @type {Element} */ (event.currentTarget).getBoundingClientRect();
    return Math.round(from + ((event.clientX - left) / width) * (to - from));
  };
  const choose = (/** @type {number} */ least) => {
    const { at = to, anchor = at } = cursor;
    leave();
    location.hash = hrefWith({ period: Math.abs(at - anchor) > least ? [at, anchor].sort().join("-") : around(period, at) });
  };
  const leave = () => move(undefined, undefined);
  return {
    onpointerdown(/** @type {PointerEvent} */ event) {
      if (event.button !== 0) return;
      /** @type {Element} */ (event.currentTarget).setPointerCapture(event.pointerId);
      move(timeOf(event), timeOf(event));
    },
    onpointermove: (/** @type {PointerEvent} */ event) => move(timeOf(event), cursor.anchor),
    onpointerup: () => cursor.anchor && choose(step + DRAG_MIN * (to - from)),
    onpointerleave: leave,
    onkeydown(/** @type {KeyboardEvent} */ event) {
      const { at = to, anchor = at } = cursor;
      const steps = !event.altKey && !event.metaKey && MOVES.get(event.key);
      if (event.key === "Enter") choose(0);
      if (event.key === "Escape") leave();
      if (!steps) return;
      event.preventDefault();
      move(at + steps * step, event.shiftKey ? anchor : undefined);
    },
  };
}

/**
 * @param {Chart} chart
 * @param {{period: Period, marks: Mark[], cursor: Cursor, colours: Map<string, number>, redraw: () => void}} shared
 */
export function chartView(chart, { period, marks, cursor, colours, redraw }) {
  const { title, caption, total, scale: { format } } = chart;
  const { at, anchor = at } = cursor;
  const lines = chart.lines.slice(0, LINES_MAX);
  const top = topOf(chart);
  const left = (/** @type {number} */ time) => ({ "--at": `${percent(period, time)}%` });
  const owners = assignColours(lines, colours);
  const colour = (/** @type {ChartLine} */ { name }) => ({ "--colour": `var(--line${owners.indexOf(name)})` });
  const reading = (/** @type {ChartLine} */ { values, peak }) => {
    const value = at ? values.get(at) : peak;
    return value === undefined ? "no data" : format(value);
  };
  const near = marks.filter((mark) => at && Math.abs(mark.at - at) <= 2 * period.step).map(({ text }) => text);
  const moment = at ? [stamp(at), ...new Set(near)].join(" · ") : "Highest values:";
  return h("section.card.chart", { key: title, "aria-label": title },
    h("header", {}, h("h3", {}, title), total !== undefined && h("span.figure", {}, `${total.toLocaleString("en-US")} in all`)),
    detail(caption),
    h("div.plot", {
      tabindex: 0, role: "slider", "aria-label": `${title}: the time`,
      "aria-valuenow": Math.round(percent(period, at ?? period.to)),
      "aria-valuetext": [moment, ...lines.map((line) => `${line.name} ${reading(line)}`)].join(", "),
      ...controls(period, cursor, redraw),
    },
    [0, 0.5, 1].map((part) => h("span.level", { "--at": `${100 * part}%` }, h("span", {}, format(top * part)))),
    ticks(period).map((tick) => h("span.tick", left(tick.at), tick.text)),
    marks.map((mark) => h("i.mark", { ...left(mark.at), "data-tone": mark.tone, "data-label": mark.label })).reverse(),
    h("svg", { viewBox: "0 0 100 100", preserveAspectRatio: "none", "aria-hidden": "true" },
      lines[0] && h("path.area", { d: area(outline(lines[0], period, top)), ...colour(lines[0]) }),
      lines.map((line) => h("path", { d: outline(line, period, top), ...colour(line) })).reverse()),
    at && anchor &&
      h("i.cursor", { ...left(Math.min(at - period.step, anchor)), "--to": `${percent(period, Math.max(at, anchor))}%` })),
    h("p.moment", {}, lines.length > 0 ? moment : "No data in this period."),
    h("ul.legend", {}, lines.map((line) =>
      h("li", {}, h("span", { ...colour(line), title: line.name }, line.href ? h("a", { href: line.href }, line.name) : line.name),
        h("b", {}, reading(line))))),
    chart.lines.length > LINES_MAX && detail(`${chart.lines.length - LINES_MAX} more with lower peaks are not drawn.`));
}
