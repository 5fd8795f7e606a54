/* SPDX-License-Identifier: Apache-2.0 */
/* This host as the cluster's leader: lets hosts in, listens to their sessions, gives the scheduler what they
 * report, and carries out what the scheduler decides. Every member has one of these, since every member may
 * be elected. While another host leads there are no sessions.
 *
 *      leader_new() -> leader_prepare() -> leader_open() -> { leader_start() -> leader_stop() }... ->
 * leader_close()
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include <uv.h>

#include "fleetd/api/api.h"
#include "fleetd/api/metrics.h"
#include "fleetd/config/config.h"
#include "fleetd/machine/local_machine.h"
#include "net/cluster_port.h"
#include "raftstore/store.h"

struct leader;

struct leader_callbacks {
    /* The addresses of the cluster's members have changed (known_members.h). */
    void (*on_members)(void *data);
};

/* 'config' and 'machine' must outlive it. */
struct leader *leader_new(uv_loop_t *loop, const struct config *config, struct local_machine *machine,
                          const struct leader_callbacks *callbacks, void *data);
void leader_free(struct leader *leader); /* NULL-safe; after leader_close(), and when the port has closed. */

/* This host is a member now. 'port' must outlive leader_close(). */
void leader_prepare(struct leader *leader, struct port *port);

/* This host has its copy of the cluster's data. 'founding_voters': how many voters the cluster is to have if
 * this host founds it; 0: as the configuration says. */
void leader_open(struct leader *leader, struct store *store, unsigned founding_voters);
bool leader_is_open(const struct leader *leader);

/* ---- leadership ---- */

void leader_start(struct leader *leader, uint64_t term); /* Raft has elected this host. */
void leader_stop(struct leader *leader);                 /* It does not lead any more. */

/* ---- the loop ---- */

void leader_registry_changed(struct leader *leader); /* leader_turn() will look at what has changed. */
void leader_turn(struct leader *leader);             /* Once in each turn of the loop, before it sleeps. */
void leader_tick(struct leader *leader);             /* Once a second. */
/* When to call leader_timeout(). UINT64_MAX: never. */
uint64_t leader_deadline_ms(const struct leader *leader);
void leader_timeout(struct leader *leader);
void leader_reconfigure(struct leader *leader); /* The configuration was read again. */

/* ---- the end ---- */

void leader_set_stopping(struct leader *leader); /* fleetd stops. Consensus goes on until the store closes. */
void leader_forget_registry(struct leader *leader); /* The store is about to close. */
/* The store has closed. 'done' may come from inside this call. */
void leader_close(struct leader *leader, void (*done)(void *data), void *data);

/* ---- for other parts of fleetd ---- */

/* This host's own reports: what it knows of its units while another host leads. */
void leader_report_local(struct leader *leader, Fleet__UnitReport *const *reports, size_t count);
struct api *leader_api(const struct leader *leader);             /* NULL: not open. */
struct scheduler *leader_scheduler(const struct leader *leader); /* NULL: not open. */
struct store *leader_store(const struct leader *leader);         /* NULL: not open, or closed. */
const struct metrics_engine *leader_metrics(const struct leader *leader);

/* The stand-in of a machine that has lost its address has called, in this boot (BOOT_ID_SIZE bytes). */
void leader_hear_stand_in(struct leader *leader, const char *machine_id, const uint8_t *boot_id);
