/* SPDX-License-Identifier: Apache-2.0 */
/* Asks the kernels of silent machines whether they are there, by a TCP connection to fleetd's port. A fleetd
 * that hangs does not accept it, but its kernel does, and acknowledges keep-alives as long as the process
 * exists. One connection for each machine is kept: new ones would soon fill the backlog of a process that
 * does not accept them.
 *
 *      idle --wanted--> connecting --+--> refused: reported and closed; the next tick tries again
 *                                    \--> accepted, kept: reported while acknowledgements arrive
 *
 * A connection alone proves only that the address is in use: the machine may be dead, and another one may
 * have its address. So the prober also asks the peer for its name, which fleetd or its stand-in tells
 * (fleetd/worker/shutdown/stand_in.h). A peer that is too slow for that counts for as long as it is
 * evidently the same kernel. docs/design/liveness.md has the rules, and the cases that they miss. */
#pragma once

#include <stdbool.h>
#include <stddef.h>

#include <uv.h>

#include "net/identify.h"

struct prober_target {
    const char *machine_id, *address; /* "host:port" */
    uint64_t server_id;
};

struct prober;

struct prober_callbacks {
    /* A kernel has responded at the machine's address a moment ago. 'is_up': it counts as the machine's
     * kernel; otherwise it has refused a connection. May be called inside prober_tick(). */
    void (*on_answer)(const char *machine_id, bool is_up, void *data);
    /* The peer has named itself as this machine, in this boot (BOOT_ID_SIZE bytes; NULL: its version does not
     * tell). Return false if that is another boot than the one that the machine's units run in: then it
     * counts as another machine. */
    bool (*on_named)(const char *machine_id, const uint8_t *boot_id, void *data);
    /* The machine has named itself, or has at least shown its key. May be NULL. */
    void (*on_details)(const char *machine_id, const struct identify_details *details, void *data);
};

/* The port must outlive the prober. */
struct prober *prober_new(uv_loop_t *loop, struct port *port, const struct prober_callbacks *callbacks,
                          void *data);

/* Once a second, with the machines to probe. Probes of all others end. */
void prober_tick(struct prober *prober, const struct prober_target *targets, size_t count);

/* 'done' is called when the prober is freed. */
void prober_close(struct prober *prober, void (*done)(void *data), void *data);
