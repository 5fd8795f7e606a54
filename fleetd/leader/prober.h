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
 * have its address. For a fleetd that hangs, the proof is that the same connection lasts, since another
 * machine would reset it. Once it has ended, an accepted connection does not count any more. The peer must
 * tell its name, which fleetd does if it lives, and its stand-in (fleetd/worker/shutdown/stand_in.h) if
 * fleetd does not run. For some seconds after that a new connection counts, too, because one may follow the
 * other. A peer with another name, another key or another boot id does not count.
 *
 * What remains undetected: another machine takes over the address within the ttl after a machine has died
 * while its fleetd hung, or within seconds after its stand-in has answered; it listens on fleetd's port, and
 * sends nothing. And for a fleetd that was stopped, a refused connection is enough. Then a person must
 * confirm that the machine is lost. */
#pragma once

#include <stdbool.h>
#include <stddef.h>

#include <uv.h>

#include "net/cluster_port.h"

struct prober_target {
    const char *machine_id, *address; /* "host:port" */
    uint64_t server_id;
};

struct prober;

struct prober_callbacks {
    /* The machine's kernel has 'accepted' a connection, or acknowledged data, a moment ago; or it has refused
     * one. May be called inside prober_tick(). */
    void (*on_answer)(const char *machine_id, bool accepted, void *data);
    /* The peer has named itself as this machine, in this boot (BOOT_ID_SIZE bytes; NULL: its version does not
     * tell). Return false if that is another boot than the one that the machine's units run in: then it
     * counts as another machine. */
    bool (*on_named)(const char *machine_id, const uint8_t *boot_id, void *data);
};

/* The port must outlive the prober. */
struct prober *prober_new(uv_loop_t *loop, struct port *port, const struct prober_callbacks *callbacks,
                          void *data);

/* Once a second, with the machines to probe. Probes of all others end. */
void prober_tick(struct prober *prober, const struct prober_target *targets, size_t count);

/* 'done' is called when the prober is freed. */
void prober_close(struct prober *prober, void (*done)(void *data), void *data);
