// SPDX-License-Identifier: Apache-2.0
// The dialog that undoes the newest release: it shows a dry run, asks, and follows the rollback to its verdict.

/** @import { Child } from "../core/dom.js" */
/** @import { Application, Overview, Release, Rollback } from "../types.js" */
import { ApiError, asApiError, get, post } from "../core/api.js";
import { dialogById, h, patch } from "../core/dom.js";
import { fleetctl, sentence } from "../core/format.js";
import { sleep } from "../core/live.js";
import { button, callout, command, detail } from "./basics.js";
import { failureView } from "./changes.js";
import { releaseOrigin, releasePurpose, verdictTone } from "./releases.js";

const FOLLOW_MS = 1000;

/** @typedef {{rollback: Rollback, undone?: Release, restored?: Release}} Preview */
/** @typedef {{release?: Release, application?: Application}} Progress */
/** @typedef {{preview?: Preview, status?: Child, confirm?: () => void}} View */

/** @param {Rollback} rollback */
function hasWork({ result }) {
  return result === "rolled-back";
}

/**
 * @param {string} application  Its ID.
 * @returns {Promise<(number: number | undefined) => Release | undefined>}
 */
async function readRecord(application) {
  /** @type {{releases?: Release[]}} */
  const { releases = [] } = await get("releases", { application });
  return (wanted) => releases.find(({ number }) => number === wanted);
}

/**
 * @param {string} application
 * @returns {Promise<Preview>}
 */
async function readPreview(application) {
  /** @type {Rollback} */
  const rollback = await post("rollbacks", { application, dryRun: true });
  const find = await readRecord(application);
  return { rollback, undone: find(rollback.undoes), restored: find(rollback.returnsTo) };
}

/**
 * The leader refuses this if any release has come since the dry run. So it never undoes another one, also if it is repeated.
 * @param {string} application
 * @param {Preview} preview
 * @returns {Promise<Rollback>}
 */
function send(application, { rollback, restored }) {
  const source = { commit: restored?.commit ?? "", dirty: restored?.dirty ?? false };
  return post("rollbacks", { application, ifNewest: rollback.newest, restorePoint: rollback.restorePoint?.id, source });
}

/**
 * @param {string} applicationID
 * @param {Rollback} rollback
 * @returns {Promise<Progress>}
 */
async function readProgress(applicationID, { releaseNumber, undoes, restorePoint }) {
  const release = (await readRecord(applicationID))(restorePoint ? undoes : releaseNumber);
  /** @type {Overview} */
  const { applications: [application] = [] } = await get("overview", { applicationID, list: [""] });
  return { release, application };
}

/** @param {Preview} preview */
function planView({ undone, rollback }) {
  const { reason = "", units, left, warnings } = rollback;
  return [
    undone && h("p", {}, `Release ${undone.number} ${releaseOrigin(undone)}`, detail(releasePurpose(undone))),
    !hasWork(rollback) && callout("warn", `Nothing changes: ${sentence(reason)}`),
    rollback.restorePoint && detail(rollback.aborts ? "This aborts the update. Its revisions have never run." :
      "The data returns to the restore point, too. No visitor has reached this release."),
    h("ul.steps", {},
      units.map((unit) => h("li", {}, `${unit.name} goes back from revision ${unit.fromRevision} to ${unit.toRevision}`)),
      left.map(({ text }) => h("li.muted", {}, text))),
    warnings.map((warning) => callout("warn", warning)),
  ];
}

/**
 * @param {Rollback} rollback
 * @param {Progress | ApiError} progress
 */
function progressView({ undoes, releaseNumber, restorePoint }, progress) {
  if (progress instanceof ApiError) {
    return callout("warn", `The rollback has begun, but its outcome cannot be read: ${sentence(progress.message)}`);
  }
  const { release, application } = progress;
  const as = restorePoint ? "" : `, as release ${releaseNumber}`;
  const underWay = callout("busy", `The rollback is under way${as}. It goes on if you close this.`);
  if (!release || (restorePoint ? release.restorePoint?.open : release.verdict === "running")) return underWay;
  if (restorePoint && !["aborted", "returned", "undone"].includes(release.restorePoint?.outcome ?? "")) {
    return callout("bad", `The data has not returned, so release ${undoes} is not undone.`);
  }
  if (!restorePoint && release.verdict !== "done") {
    return callout(verdictTone(release) === "bad" ? "bad" : "warn",
      [`The rollback has not succeeded: its verdict is "${release.verdict}". `, release.reason]);
  }
  if (!application || application.state === "changing") return underWay;
  if (application.state === "degraded" || application.state === "unknown") {
    return callout("warn", `Release ${undoes} is undone, but ${application.name} is ${application.state}: ${application.reason}`);
  }
  return callout("good", `Release ${undoes} is undone, and ${application.name} is ${application.state}.`);
}

/**
 * Sends the rollback, and shows what becomes of it.
 * @param {string} id
 * @param {Preview} preview
 * @param {(view: View) => boolean} show
 */
async function undo(id, preview, show) {
  show({ preview, status: callout("busy", "Sending the rollback…") });
  const rollback = await send(id, preview).catch(asApiError);
  if (rollback instanceof ApiError) {
    show({ preview, status: failureView(rollback, "Nothing was undone: ") });
    return;
  }
  /** @type {Progress | ApiError} */
  let progress = {};
  while (show({ preview: { ...preview, rollback }, status: hasWork(rollback) && progressView(rollback, progress) })) {
    await sleep(FOLLOW_MS);
    progress = await readProgress(id, rollback).catch(asApiError);
  }
}

/**
 * @param {HTMLDialogElement} dialog
 * @param {string} name  Of the application.
 * @param {View} view
 */
function drawDialog(dialog, name, { preview, status, confirm }) {
  const subject = preview ? `release ${preview.rollback.undoes}` : "the newest release";
  const onsubmit = (/** @type {Event} */ event) => {
    event.preventDefault();
    dialog.querySelector("footer")?.querySelector("button")?.focus();
    confirm?.();
  };
  patch(dialog, h("form", { onsubmit },
    h("h2", { id: "change-title" }, `Undo ${subject} of ${name}`),
    h("div.plan", {}, preview && planView(preview)),
    command(fleetctl("rollback", `${name}/`)),
    h("div", { role: "status" }, status),
    h("footer", {},
      h("button.button", { type: "button", onclick: () => dialog.close() }, confirm ? "Cancel" : "Close"),
      confirm && h("button.button.primary", { type: "submit" }, `Undo ${subject}`))));
}

/** @param {Application} application */
async function openUndo({ id, name }) {
  const dialog = dialogById("change");
  patch(dialog, null);
  drawDialog(dialog, name, { status: h("p.muted", { "aria-busy": "true" }, "Asking what would change…") });
  dialog.showModal();
  const form = dialog.querySelector("form");
  // Returns false if the dialog is closed, or has another change by now.
  const show = (/** @type {View} */ view) => {
    if (!dialog.open || !form?.isConnected) return false;
    drawDialog(dialog, name, view);
    return true;
  };
  const preview = await readPreview(id).catch(asApiError);
  if (preview instanceof ApiError) show({ status: callout("bad", `It cannot be undone: ${sentence(preview.message)}`) });
  else show({ preview, confirm: hasWork(preview.rollback) ? () => void undo(id, preview, show) : undefined });
}

/** @param {Application} application */
export function undoButton(application) {
  return button("Undo the newest release", () => void openUndo(application));
}
