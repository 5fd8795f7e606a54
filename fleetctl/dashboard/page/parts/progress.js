// SPDX-License-Identifier: Apache-2.0
// Rollouts and reboots that are under way.

/** @import { Reboots, Rollout } from "../types.js" */
import { h } from "../core/dom.js";
import { detail, machineLink, time, unitLink } from "./basics.js";
import { badge, stateBar, withError } from "./states.js";

/**
 * @param {Rollout} rollout
 * @param {boolean} hasError
 */
function rolloutItem(rollout, hasError) {
  const [all, updated, healthy] = [rollout.instances ?? 0, rollout.updated ?? 0, rollout.healthyInstances ?? 0];
  const parts = [
    { state: "done", count: healthy },
    { state: "failed", count: rollout.failed.length },
    { state: "waiting", count: updated - healthy - rollout.failed.length },
    { state: "not updated", count: all - updated },
  ];
  return h("li", { key: rollout.name },
    h("div", {},
      h("span.strong", {}, unitLink(rollout.name)),
      h("span.muted", {}, ` to revision ${rollout.revision}`, rollout.message && ` · ${rollout.message}`),
      stateBar(withError(parts.filter(({ count }) => count > 0), hasError)),
      detail(`${updated} of ${all} updated, ${healthy} healthy`),
      detail(rollout.reason || rollout.waitsFor)),
    badge(rollout.state));
}

/**
 * @param {Rollout[]} rollouts
 * @param {(name: string) => boolean} isStuck
 */
export function rolloutList(rollouts, isStuck) {
  return h("ul.items", {}, rollouts.map((rollout) => rolloutItem(rollout, rollout.state === "failed" || isStuck(rollout.name))));
}

/** @param {Reboots} queue */
export function rebootList({ reboots }) {
  return h("ol.items", {}, reboots.map((reboot) =>
    h("li", { key: reboot.machineID },
      h("div", {},
        h("span.strong", {}, machineLink(reboot)),
        h("span.muted", {}, " · ", time(reboot.since)),
        detail(reboot.reason)),
      badge(reboot.state))));
}
