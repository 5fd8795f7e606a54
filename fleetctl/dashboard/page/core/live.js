// SPDX-License-Identifier: Apache-2.0
// Keeps the data of one screen current, with two requests at most: one for the overview, and one for the screen's
// resources in turn. A browser has six connections for all tabs, so only the tab with the focus holds them open.

/** @import { Overview, Screen } from "../types.js" */
import { ApiError, asApiError, get } from "./api.js";
import { setClusterTime } from "./format.js";

const WAIT_MS = 2000;
const POLL_MS = 1000;
const OVERDUE_MS = 3500;
const RESOURCE_CHECK_MS = 200;

/** How long a request may wait for news. */
export function waitMs() {
  return document.hasFocus() ? WAIT_MS : 0;
}

/** @param {number} ms */
export function sleep(ms) {
  return new Promise((resolve) => setTimeout(resolve, ms));
}

export class Live {
  /** @type {Overview | undefined} */
  overview;
  /** @type {ApiError | undefined} Why the overview may be outdated. */
  failure;
  /** When the cluster has last confirmed the overview, by the browser's clock. */
  confirmedAt = 0;

  #redraw;
  #controller = new AbortController();

  /** @param {() => void} redraw */
  constructor(redraw) {
    this.#redraw = redraw;
  }

  /** @param {Screen} screen */
  start(screen) {
    this.stop();
    this.#controller = new AbortController();
    void this.#followOverview(screen, this.#controller.signal);
  }

  stop() {
    this.#controller.abort();
  }

  /** @param {ApiError} failure */
  #fail(failure) {
    this.failure = failure;
    this.#redraw();
  }

  /**
   * @param {Screen} screen
   * @param {AbortSignal} signal
   */
  async #followOverview(screen, signal) {
    let after = "";
    let resources;
    while (!signal.aborted) {
      // After a failure, the first response is to end the banner at once.
      const wait = this.failure ? 0 : waitMs();
      const overdue = setTimeout(() => this.#fail(this.failure ?? new ApiError(0, "the cluster does not respond")), OVERDUE_MS);
      /** @type {Overview | ApiError} */
      const response = await get("overview", { ...screen.query, after, waitMs: after && wait }, signal).catch(asApiError);
      clearTimeout(overdue);
      if (signal.aborted) return;
      if (response instanceof ApiError) {
        this.#fail(response);
      } else {
        after = response.version;
        this.#accept(response);
        resources ??= this.#followResources(screen, signal);
      }
      if (this.failure || waitMs() === 0) await sleep(POLL_MS);
    }
  }

  /** @param {Overview} response */
  #accept(response) {
    if (!response.unchanged) this.overview = response;
    this.failure = undefined;
    this.confirmedAt = Date.now();
    setClusterTime(response.now);
    this.#redraw();
  }

  /**
   * @param {Screen} screen
   * @param {AbortSignal} signal
   */
  async #followResources(screen, signal) {
    while (!signal.aborted && this.overview && screen.resources) {
      const { overview } = this;
      for (const resource of screen.resources(overview)) {
        if (signal.aborted || this.failure || !resource.isDue(overview)) continue;
        await resource.refresh(overview, signal);
        this.#redraw();
      }
      await sleep(RESOURCE_CHECK_MS);
    }
  }
}
