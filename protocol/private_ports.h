/* SPDX-License-Identifier: Apache-2.0 */
/* How fleetd tells fleet-ports which ports to close (docs/design/discovery.md), and what restricted
 * containers may reach (docs/design/restrictions.md).
 *
 * fleetd replaces the list, a file with one entry on each line, after a first line that names its version.
 * fleet-ports answers in its status file: that first line, and below it the error if there was one. */
#pragma once

#include <stdint.h>

#define PORTS_SERVICE   "fleet-ports.service"
#define PORTS_DIRECTORY "/run/fleet"
#define PORTS_LIST      "private-ports"
/* For fleet-forward: the values of PORTS_BRIDGE, with newlines between them. A host without private ports has
 * this list, too, because its containers may be clients of such ports. */
#define PORTS_BRIDGE_LIST      "container-bridges"
#define PORTS_STATUS_DIRECTORY "/run/fleet-ports" /* systemd removes it when the service ends. */
#define PORTS_STATUS           "status"
/* Beside the status, and written before it: a line "BRIDGE TARGET..." for each bridge with refusals. A
 * fleet-ports without this file is older, and ignores the entries of restricted containers. */
#define PORTS_REFUSALS "refusals"

#define PORTS_REFUSED_MAX  4u /* The targets in UnitReport.refused. */
#define PORTS_REFUSED_SIZE (PORTS_REFUSED_MAX * sizeof "255.255.255.255/tcp/65535")

/* The kinds of entries. A port is written as "tcp/5432" or "udp/53". */
#define PORTS_HOST       "host="       /* A port of the host that Podman translates to a container's. */
#define PORTS_SOCKET     "socket="     /* The same port, if Podman's socket has it and no other program. */
#define PORTS_CONTAINER  "container="  /* The port at the container's own address. */
#define PORTS_BRIDGE     "bridge="     /* A bridge of Podman whose name does not begin with PODMAN_BRIDGES. */
#define PORTS_MACHINE    "machine="    /* The address of a machine. */
#define PORTS_RESTRICTED "restricted=" /* The bridge of a restricted container. */
#define PORTS_NEED       "need="       /* "BRIDGE/ADDRESS": it may reach this service address. */
#define PORTS_DNS        "dns="        /* "BRIDGE/ADDRESS": it has this name server. */
#define PORTS_OWN        "own="        /* "BRIDGE/tcp/8080": it publishes this port of its host. */
#define PORTS_PROXY      "proxy="      /* The service address of the proxies. */
#define PORTS_GATE       "gate="       /* The number of a container's gate (forward/gates.h). */

/* These prefixes mark further values of PORTS_MACHINE, which open no private port. */
#define PORTS_OTHER_IP "other:"    /* One of RegisterMachine.other_ips. */
#define PORTS_SERVICES "services:" /* The service network. */

#define PORTS_OTHER_IPS_MAX 32u /* Of one machine. */

#define PODMAN_BRIDGES     "podman"           /* By default, Podman's bridges are podman0, podman1, ... */
#define RESTRICTED_BRIDGES PODMAN_BRIDGES "R" /* A firewall's rules for Podman cover these, too. */

/* The digest of a set of addresses is PORTS_NO_MACHINES plus the digest of each address. */
#define PORTS_NO_MACHINES 1u
uint64_t ports_address_digest(const char *address);
