// SPDX-License-Identifier: Apache-2.0
// The address says what the page shows, filters included: #/SECTION/NAME?KEY=VALUE.

/** @import { Params, Route } from "../types.js" */
import { queryString } from "./api.js";

/** @param {string} text */
function decode(text) {
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
}

/** @returns {Route} */
export function currentRoute() {
  const [, section = "", name = "", query = ""] = /^#\/([^/?]*)\/?([^?]*)(.*)$/.exec(location.hash) ?? [];
  const params = new URLSearchParams(query);
  const bookmarked = section === "units" && params.get("applicationID"); // Up to 3.2, this was the address of an application.
  if (bookmarked) return { section: "applications", name: bookmarked, params };
  return { section, name: decode(name), params };
}

/**
 * @param {string} section
 * @param {string} [name]
 * @param {Params} [params]
 */
export function href(section, name = "", params = {}) {
  return `#/${section}${name && `/${encodeURIComponent(name).replaceAll("%40", "@")}`}${queryString(params)}`;
}

/**
 * The present address with other parameters. The list starts at its top again, unless an offset is given.
 * @param {Params} changes
 */
export function hrefWith(changes) {
  const { section, name, params } = currentRoute();
  return href(section, name, { ...Object.fromEntries(params), offset: "", ...changes });
}

/**
 * Changes parameters without a new entry in the browser's history.
 * @param {Params} changes
 */
export function setParams(changes) {
  history.replaceState(null, "", hrefWith(changes));
  dispatchEvent(new HashChangeEvent("hashchange"));
}

/**
 * @param {Route} route
 * @param {...string} keys
 * @returns {Record<string, string>}
 */
export function pickParams(route, ...keys) {
  return Object.fromEntries(keys.map((key) => [key, route.params.get(key) ?? ""]));
}

/** Returns the token of a login link, and removes it from the address and the history. */
export function takeToken() {
  const token = /^#token=(.*)$/.exec(location.hash)?.[1];
  if (token !== undefined) history.replaceState(null, "", "#/");
  return token;
}
