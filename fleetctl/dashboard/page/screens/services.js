// SPDX-License-Identifier: Apache-2.0
// The names that units announce, and the addresses behind them.

/** @import { Screen, Service } from "../types.js" */
import { getList } from "../core/api.js";
import { h } from "../core/dom.js";
import { Resource } from "../core/resource.js";
import { command, commaList, detail, empty, heading, loaded, machineLink, note, table, unitLink } from "../parts/basics.js";
import { badge } from "../parts/states.js";

const SERVICES_MAX = 200;
const INSTANCES_MAX = 8;

/** @param {Service["instances"][number]} instance */
function endpoint({ unit, machineID, hostname, addresses: [address = ""], ports, leaving }) {
  const host = address.includes(":") ? `[${address}]` : address;
  return h("div.endpoint", { key: `${unit} ${machineID}` },
    h("code", {}, `${host}:${ports.map(({ port }) => port).join(",")}`),
    h("span.muted", {}, unitLink(unit), " on ", machineLink({ machineID, hostname })),
    leaving && badge("leaving"));
}

/** @param {Service} service */
function endpoints({ units, instances }) {
  if (instances.length === 0) return detail(["None. Announced by ", commaList(units.slice(0, INSTANCES_MAX).map(unitLink))]);
  const sorted = [...instances].sort((a, b) => a.unit.localeCompare(b.unit, "en", { numeric: true }));
  const more = instances.length - INSTANCES_MAX;
  return [sorted.slice(0, INSTANCES_MAX).map(endpoint), more > 0 && detail(`and ${more} more`)];
}

/** @param {Service} service */
function portTags({ ports }) {
  return ports.map(({ name, port, protocol }) => h("span.tag", {}, `${name && `${name} `}${port}/${protocol}`));
}

/** @param {Service[]} services */
function serviceTable(services) {
  return table(services, ({ name }) => name, [
    { title: "Name", cell: ({ dnsName, address }) => [h("span.strong", {}, dnsName), detail(address)] },
    { title: "Ports", class: "wide", cell: portTags },
    { title: "Active instances", class: "half", cell: endpoints },
  ]);
}

/** @returns {Screen} */
export function servicesScreen() {
  const services = new Resource((signal) => getList("services", "services", {}, signal), { cause: ({ version }) => version });
  return {
    query: { list: [""] },
    resources: () => [services],
    view: () => [
      heading("Services", { below: "The names that units announce, and the addresses behind them." }),
      h("div.card", {}, loaded(services, ({ items, more }) => [
        items.length > 0 ? serviceTable(items.slice(0, SERVICES_MAX)) : empty("No unit has Announce= in its [X-Fleet] section."),
        (more || items.length > SERVICES_MAX) && note("The list is incomplete. ", command("fleetctl list-services")),
      ])),
    ],
  };
}
