/* SPDX-License-Identifier: Apache-2.0 */
/* The fields of struct worker, for fleetd/worker/ and for tests. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include <uv.h>

#include "fleetd/agent/agent.h"
#include "fleetd/config/config.h"
#include "fleetd/machine/local_machine.h"
#include "fleetd/worker/discovery/names.h"
#include "fleetd/worker/lease_stops.h"
#include "fleetd/worker/queries/unit_queries.h"
#include "fleetd/worker/shutdown/delay.h"
#include "fleetd/worker/shutdown/last_rounds.h"
#include "fleetd/worker/shutdown/stop_notice.h"
#include "fleetd/worker/streams/requests.h"
#include "fleetd/worker/uplink.h"
#include "fleetd/worker/usage/usage.h"
#include "fleetd/worker/worker.h"
#include "protocol/fleet.pb-c.h"

struct worker {
    uv_loop_t *loop;
    const struct config *config;
    struct local_machine *machine;
    const struct worker_callbacks *callbacks;
    void *data;
    bool stopping;              /* fleetd stops. */
    void (*closed)(void *data); /* Of worker_close(). */
    void *closed_data;

    char *directory; /* The one that has the units directory, and notes for the next fleetd. */
    struct agent *agent;
    struct trees *trees;
    struct file_store *file_store;
    struct unit_queries *queries;
    struct move_stream *move_streams; /* move/tasks.h */
    struct streams streams;
    struct stream_requests stream_requests;
    struct usage *usage;
    struct names *names;
    struct shutdown_delay *shutdown_delay;
    struct last_rounds last_rounds;
    struct stop_sender stop_sender;
    struct uplink *uplink;           /* NULL: this host is no member, or was removed. */
    struct stop_notice *stop_notice; /* NULL: none is being sent. */

    /* What has changed since the last message to the leader. */
    struct report_list {
        Fleet__UnitReport **items;
        size_t count, capacity;
    } reports;
    /* The pieces of a share that has not arrived whole. */
    struct share_buffer {
        Fleet__Share **pieces;
        size_t count, capacity, bytes;
    } share;

    bool asks_configured;    /* The leader is also looked for at the addresses of the option "join". */
    bool asks_for_machines;  /* A heartbeat of this session has asked for the machines' addresses. */
    bool claims_spares;      /* As in HostHealth. */
    unsigned voters_to_set;  /* The number of voters that the leader is yet to be told; 0: none. */
    uint64_t refused_log_ms; /* When the journal was told last that the leader refuses this host; 0: never. */
};
