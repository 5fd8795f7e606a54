// SPDX-License-Identifier: Apache-2.0
// Line icons on a grid of 24 by 24.

import { h } from "../core/dom.js";

const CIRCLE = "M12 3a9 9 0 1 0 0 18a9 9 0 1 0 0-18";

const PATHS = {
  overview: "M3 12h4l3-7l4 14l3-7h4",
  units: "M4 4h6v6H4zM14 4h6v6h-6zM4 14h6v6H4zM14 14h6v6h-6z",
  machines: "M4 4h16v7H4zM4 13h16v7H4zM8 7.5h.01M8 16.5h.01",
  charts: "M4 4v16h16M8 15l4-6 3 3 5-6",
  jobs: `${CIRCLE}M12 7v5l3 2`,
  services: `${CIRCLE}M3 12h18M12 3c-5 5-5 13 0 18c5-5 5-13 0-18`,
  events: "M9 6h11M9 12h11M9 18h11M4.5 6h.01M4.5 12h.01M4.5 18h.01",
  search: "M11 4a7 7 0 1 0 0 14a7 7 0 1 0 0-14M16 16l4 4",
  copy: "M9 9h11v11H9zM5 15H4V4h11v1",
  good: `${CIRCLE}M8 12.5l2.7 2.7L16 9.5`,
  bad: `${CIRCLE}M12 7.5v5.5M12 16.5h.01`,
  warn: "M12 4L2.5 20h19zM12 10v4.5M12 17.3h.01",
  busy: "M20 12a8 8 0 1 1-2.5-5.8M18.5 3v4h-4",
  idle: CIRCLE,
};

/** @param {keyof typeof PATHS} name */
export function icon(name) {
  return h("svg.icon", { viewBox: "0 0 24 24", "aria-hidden": "true" }, h("path", { d: PATHS[name] }));
}
