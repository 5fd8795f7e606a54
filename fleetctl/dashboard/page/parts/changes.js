// SPDX-License-Identifier: Apache-2.0
// The changes of "fleetctl dashboard --allow-changes". Each has a dialog that shows the command line with the same effect.

/** @import { Machine, Unit } from "../types.js" */
import { ApiError, asApiError, post } from "../core/api.js";
import { dialogById, h, patch, valueOf } from "../core/dom.js";
import { fleetctl, isTemplate, sentence } from "../core/format.js";
import { button, callout, command } from "./basics.js";

/**
 * @typedef {object} Change
 * @property {string} verb
 * @property {string} subject
 * @property {string} effect
 * @property {{label: string, value: number}} [field]  A number that the user chooses.
 * @property {(number: number) => string[]} words  The arguments of fleetctl.
 * @property {(number: number) => Promise<{warnings?: string[]}>} send
 */

/** @param {Change} change */
function confirmChange({ verb, subject, effect, field, words, send }) {
  const dialog = dialogById("change");
  let number = field?.value ?? 0;
  let isSending = false;
  /** @type {ApiError | {warnings?: string[]} | undefined} */
  let outcome;

  const draw = () => {
    const isAccepted = outcome && !(outcome instanceof ApiError);
    patch(dialog, h("form", { onsubmit },
      h("h2", { id: "change-title" }, `${verb} ${subject}`),
      h("p", {}, effect),
      field && h("label", {}, field.label,
        h("input", { type: "number", min: 0, step: 1, required: true, disabled: isAccepted, value: number, oninput })),
      command(fleetctl(...words(number))),
      h("div", { role: "status" }, outcome && outcomeView(outcome)),
      h("footer", {},
        h("button.button", { type: "button", onclick: () => dialog.close() }, outcome ? "Close" : "Cancel"),
        !isAccepted && h("button.button.primary", { type: "submit", "aria-disabled": String(isSending) }, verb))));
  };
  const oninput = (/** @type {Event} */ event) => {
    number = Number(valueOf(event));
    draw();
  };
  const onsubmit = async (/** @type {Event} */ event) => {
    event.preventDefault();
    if (isSending) return;
    const element = /** @type {HTMLFormElement} */ (event.target);
    isSending = true;
    draw();
    outcome = await send(number).catch(asApiError);
    isSending = false;
    if (!element.isConnected) return; // The dialog shows another change by now.
    draw();
    element.querySelector("footer")?.querySelector("button")?.focus();
  };

  patch(dialog, null);
  draw();
  dialog.showModal();
}

/**
 * Only a refusal is sure to have changed nothing.
 * @param {ApiError} failure
 * @param {string} [refused]  The words before a refusal.
 */
export function failureView({ status, message }, refused = "") {
  if (status >= 400 && status < 500) return callout("bad", `${refused}${sentence(message)}`);
  return callout("bad", `${sentence(message)} The outcome is unknown: check it before you try again.`);
}

/** @param {ApiError | {warnings?: string[]}} outcome */
function outcomeView(outcome) {
  if (outcome instanceof ApiError) return failureView(outcome);
  return [
    callout("good", "The cluster has accepted the change. The page shows its progress."),
    outcome.warnings?.map((warning) => callout("warn", warning)),
  ];
}

/** @param {(Change | false | undefined)[]} changes */
function buttons(changes) {
  return changes.map((change) => change && button(change.verb, () => confirmChange(change)));
}

/** @param {Unit} unit */
export function unitChanges({ name, rollout, replicas, canRollBack, state }) {
  /** @type {(verb: string, action: string, effect: string) => Change} */
  const step = (verb, action, effect) => ({
    verb, effect, subject: name,
    words: () => [action, name],
    send: () => post("rollouts", { units: [name], action, warnings: true, group: action === "rollback" }),
  });
  const canRestart = isTemplate(name) ? Boolean(replicas) : state !== "inactive";
  return buttons([
    rollout?.state === "running" && step("Pause", "pause", "Instances that are already updated keep the new revision."),
    rollout?.state === "paused" && step("Resume", "resume", "The rollout continues, and retries failed instances."),
    canRollBack && step("Roll back", "rollback",
      "The last healthy revision is rolled out again. Co-located units that wait for this update go back, too."),
    replicas !== undefined && {
      verb: "Scale", subject: name,
      effect: "The number applies until the Replicas= line of the unit file changes.",
      field: { label: "Replicas", value: replicas },
      words: (number) => ["scale", `${name}=${number}`],
      send: (number) => post("units", { units: [{ name, replicas: number }] }),
    },
    canRestart && {
      verb: "Restart", subject: name,
      effect: "A unit with Update* options restarts step by step. Any other restarts on all its machines at once.",
      words: () => ["restart", name],
      send: () => post("units", { units: [{ name, restart: true }] }),
    },
  ]);
}

/** @param {Machine} machine */
export function machineChanges({ id, hostname, availability }) {
  /** @type {(verb: string, wanted: string, effect: string) => Change} */
  const set = (verb, wanted, effect) => ({
    verb, effect, subject: hostname,
    words: () => [verb.toLowerCase(), hostname],
    send: () => post("availability", { machines: [id], availability: wanted }),
  });
  return buttons([
    availability === "active" && set("Cordon", "cordoned", "The machine gets no new units, and keeps those that it has."),
    availability === "cordoned" && set("Uncordon", "active", "The machine gets new units again."),
    availability === "draining" ? set("Undrain", "active", "The machine gets new units again. Those that have left stay away.") :
      set("Drain", "draining", "The machine gets no new units. Its units move if they fit elsewhere; global units stay."),
  ]);
}
