/* SPDX-License-Identifier: Apache-2.0 */
/* Probes active units once: their announced ports, Podman's verdict, and whether the health checker runs. */
#pragma once

#include <stdatomic.h>
#include <sys/types.h>

#include "base/name_map.h"
#include "fleetd/agent/agent.h"
#include "fleetd/agent/revision.h"
#include "units/service.h"

/* A set of probes has a bit for the index of each port, and this one. */
#define PROBE_HEALTH (UINT64_C(1) << ANNOUNCED_PORTS_MAX)

/* What to probe, and what earlier probes have found. Plain data, so that a thread can have a copy. */
struct inspection {
    struct {
        uint16_t announced, on_host;
        bool udp;
    } ports[ANNOUNCED_PORTS_MAX];
    size_t port_count;
    uint32_t optional; /* These ports have no fault until they have served. */
    bool is_container, is_translated, has_checker;
    bool awaits_listener; /* It is reached only through its gate, and has not listened on any port yet. */
    pid_t payload;        /* A process of that container; 0: it was not found. */
    uint64_t starting_us; /* Of a surge copy that is not active yet: when it began (CLOCK_MONOTONIC); or 0. */
    pid_t checker;        /* 0: it was not found. */
    uint64_t healthy_us;  /* When Podman was last known to have no complaint (CLOCK_MONOTONIC). */
    uint64_t passed;      /* The probes that have ever passed. */
    uint32_t serving;     /* The ports that have passed this time. */
    char fault[256];      /* "": all probes have passed this time. */
    bool is_regression;   /* The probe with that fault is in 'passed'. */
};

struct inspection_round {
    struct name_map units; /* struct inspection */
    char *address;         /* Of this machine. */
    atomic_bool is_cancelled;
};

void inspection_init(struct inspection *inspection, const char *unit, struct revision *written);
/* Adds the ports to an inspection that has only 'is_container'. 'file' is the written one, and 'dynamic' has
 * the host's ports. */
void inspection_init_ports(struct inspection *inspection, const char *unit, const struct unit_file *file,
                           const struct service_rules *service, const struct agent_ports *dynamic);

/* Blocks: call it in a thread. */
void inspection_run(struct inspection_round *round);
