// SPDX-License-Identifier: Apache-2.0
/** @import { Overview } from "../types.js" */
import { ApiError } from "./api.js";

const PAUSE_MS = 1000;

/**
 * Something that a screen shows besides the overview, such as events or a journal.
 * @template T
 */
export class Resource {
  /** @type {T | undefined} */
  value;
  /** Why the latest attempt has failed; "": it has not. */
  error = "";

  #load;
  #maxAgeMs;
  #cause;
  #loadedAt = -Infinity;
  /** @type {unknown} */
  #loadedFor;

  /**
   * @param {(signal: AbortSignal, overview: Overview) => Promise<T>} load
   * @param {object} [options]
   * @param {number} [options.maxAgeMs]  It is loaded again after this time,
   * @param {(overview: Overview) => unknown} [options.cause]  and when this value changes.
   */
  constructor(load, { maxAgeMs = 10000, cause = (overview) => overview.index } = {}) {
    this.#load = load;
    this.#maxAgeMs = maxAgeMs;
    this.#cause = cause;
  }

  /** @param {Overview} overview */
  isDue(overview) {
    const ageMs = performance.now() - this.#loadedAt;
    const isSuspect = this.error !== "" || this.#cause(overview) !== this.#loadedFor;
    return ageMs >= PAUSE_MS && (isSuspect || ageMs >= this.#maxAgeMs);
  }

  /**
   * @param {Overview} overview
   * @param {AbortSignal} signal
   */
  async refresh(overview, signal) {
    const begin = performance.now();
    try {
      this.value = await this.#load(signal, overview);
      this.error = "";
    } catch (error) {
      if (signal.aborted) return;
      if (!(error instanceof ApiError)) reportError(error);
      this.error = error instanceof ApiError ? error.message : "the response is not as expected";
    }
    this.#loadedAt = begin;
    this.#loadedFor = this.#cause(overview);
  }
}
