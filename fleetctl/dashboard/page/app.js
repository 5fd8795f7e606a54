// SPDX-License-Identifier: Apache-2.0
// The dashboard's page (docs/design/problems.md). This file logs in, chooses the screen for the address, and draws it.

/** @import { Context, Screen, Session } from "./types.js" */
import { ApiError, asApiError, openSession } from "./core/api.js";
import { patch } from "./core/dom.js";
import { Live } from "./core/live.js";
import { currentRoute, takeToken } from "./core/route.js";
import { fitTables } from "./core/words.js";
import { focusMain, frame, gate } from "./parts/frame.js";
import { openSearch } from "./parts/search.js";
import { applicationScreen } from "./screens/application.js";
import { chartsScreen } from "./screens/charts.js";
import { eventsScreen } from "./screens/events.js";
import { jobsScreen } from "./screens/jobs.js";
import { machineScreen } from "./screens/machine.js";
import { machinesScreen } from "./screens/machines.js";
import { overviewScreen } from "./screens/overview.js";
import { servicesScreen } from "./screens/services.js";
import { unitScreen } from "./screens/unit.js";
import { unitsScreen } from "./screens/units.js";

const AGES_MS = 1000;

const root = /** @type {HTMLElement} */ (document.getElementById("app"));
const live = new Live(redraw);
let route = currentRoute();
/** @type {Session | ApiError | undefined} */
let session;
/** @type {Screen | undefined} */
let screen;
let isDrawDue = false;

/** @param {Context} context */
function chooseScreen(context) {
  const { section, name } = context.route;
  switch (section) {
    case "applications": return name ? applicationScreen(context) : overviewScreen();
    case "units": return name ? unitScreen(context) : unitsScreen(context);
    case "machines": return name ? machineScreen(context) : machinesScreen(context);
    case "charts": return chartsScreen(context);
    case "jobs": return jobsScreen();
    case "services": return servicesScreen();
    case "events": return eventsScreen(context);
    default: return overviewScreen();
  }
}

function draw() {
  isDrawDue = false;
  if (live.failure?.reason === "bad-key") session = live.failure;
  if (session instanceof ApiError) {
    live.stop();
    patch(root, gate(session));
  } else if (session && screen) {
    patch(root, frame(route, session, live, live.overview && screen.view(live.overview)));
  }
  fitTables();
  document.title = [root.querySelector("h1")?.textContent, "fleet"].filter(Boolean).join(" · ");
}

function redraw() {
  if (!isDrawDue) requestAnimationFrame(draw);
  isDrawDue = true;
}

function followIfVisible() {
  if (screen && !document.hidden) live.start(screen);
  else live.stop();
}

async function navigate() {
  const token = takeToken();
  if (token !== undefined || !session || session instanceof ApiError) {
    session = await openSession(token).catch(asApiError);
    live.failure = undefined;
  }
  const before = route;
  route = currentRoute();
  // With other filters, the old rows stay until the new ones have arrived.
  if (route.section !== before.section || route.name !== before.name) {
    live.overview = undefined;
    focusMain();
  }
  if (!live.overview || route.params.get("offset") !== before.params.get("offset")) scrollTo(0, 0);
  screen = session instanceof ApiError ? undefined : chooseScreen({ route, session, redraw });
  followIfVisible();
  redraw();
}

/** @param {KeyboardEvent} event */
function onKey(event) {
  const isTyping = /** @type {Element} */ (event.target).closest("input, select, dialog[open]");
  if (event.key !== "/" || event.ctrlKey || event.metaKey || isTyping || !screen) return;
  event.preventDefault();
  openSearch();
}

addEventListener("hashchange", navigate);
addEventListener("storage", () => screen || navigate()); // Another tab has logged in.
addEventListener("keydown", onKey);
addEventListener("resize", fitTables);
document.addEventListener("visibilitychange", followIfVisible);
setInterval(redraw, AGES_MS);
void navigate();
