// SPDX-License-Identifier: Apache-2.0
// Requests to "fleetctl dashboard", which passes them on to the cluster. All addresses are relative, because a proxy
// may serve the page below a path.

/** @import { Params, Series, Session } from "../types.js" */

const KEY_ITEM = "fleet-key";
const TIMEOUT_MS = 20000;
const PAGES_MAX = 10;

export class ApiError extends Error {
  /**
   * @param {number} status  0: there was no response.
   * @param {string} message
   * @param {string} [reason]  A word for programs.
   */
  constructor(status, message, reason = "") {
    super(message);
    this.status = status;
    this.reason = reason;
  }
}

/**
 * Returns the error if it is one of a request. Any other is a fault of the page, and is thrown again.
 * @param {unknown} error
 */
export function asApiError(error) {
  if (error instanceof ApiError) return error;
  throw error;
}

/**
 * Returns "?a=b&c=d", or "". Empty values are left out, unless they are in an array.
 * @param {Params} params
 */
export function queryString(params) {
  const pairs = Object.entries(params).flatMap(([key, value]) => {
    if (value === undefined || value === "") return [];
    return [value].flat().map((one) => `${encodeURIComponent(key)}=${encodeURIComponent(one)}`);
  });
  return pairs.length > 0 ? `?${pairs.join("&")}` : "";
}

/**
 * @param {string} url
 * @param {object} [body]  With a body, the request is a POST.
 * @param {AbortSignal} [signal]
 * @returns {Promise<any>}
 */
async function request(url, body, signal) {
  const controller = new AbortController();
  const abort = () => controller.abort();
  const timer = setTimeout(abort, TIMEOUT_MS);
  signal?.addEventListener("abort", abort);
  try {
    const response = await fetch(url, {
      method: body ? "POST" : "GET",
      headers: { "Content-Type": "application/json", "X-Fleet-Key": localStorage.getItem(KEY_ITEM) ?? "" },
      body: body ? JSON.stringify(body) : null,
      signal: controller.signal,
    });
    if (response.ok) return response.status === 204 ? {} : await response.json();
    const { error } = await response.json().catch(() => ({}));
    throw new ApiError(response.status, error?.message || `HTTP status ${response.status}`, error?.reason);
  } catch (error) {
    throw error instanceof ApiError ? error : new ApiError(0, "fleetctl dashboard does not respond");
  } finally {
    clearTimeout(timer);
    signal?.removeEventListener("abort", abort);
  }
}

/**
 * @param {string} path  Below /fleet/v1/.
 * @param {Params} params
 * @param {AbortSignal} [signal]
 */
export function get(path, params, signal) {
  return request(`fleet/v1/${path}${queryString(params)}`, undefined, signal);
}

/**
 * @param {string} path  Below /fleet/v1/.
 * @param {object} body
 * @param {AbortSignal} [signal]
 */
export function post(path, body, signal) {
  return request(`fleet/v1/${path}`, body, signal);
}

/**
 * @param {object[]} queries  For each, the parameters of Prometheus' query or query_range.
 * @param {AbortSignal} signal
 * @returns {Promise<Series[][]>}
 */
export async function querySeries(queries, signal) {
  const { results, error } = await request("series", { queries }, signal);
  if (error) throw new ApiError(502, error);
  return results;
}

/**
 * Reads the first pages of a list.
 * @param {string} path
 * @param {string} member  The member of each page that has the items.
 * @param {Params} params
 * @param {AbortSignal} signal
 * @returns {Promise<{items: any[], more: boolean}>}
 */
export async function getList(path, member, params, signal) {
  const items = [];
  let nextPageToken;
  for (let count = 0; count === 0 || (nextPageToken && count < PAGES_MAX); count++) {
    const page = await get(path, { ...params, nextPageToken }, signal);
    items.push(...(page[member] ?? []));
    nextPageToken = page.nextPageToken;
  }
  return { items, more: Boolean(nextPageToken) };
}

/**
 * Trades the token of a link for the key. A used token is no failure if the key of an earlier login still works.
 * @param {string | undefined} token
 * @returns {Promise<Session>}
 */
export async function openSession(token) {
  const login = token ? await request("login", { token }).catch(asApiError) : undefined;
  if (login?.key) localStorage.setItem(KEY_ITEM, login.key);
  return request("session");
}
