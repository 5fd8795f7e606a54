/* SPDX-License-Identifier: Apache-2.0 */
/* What every host does, also the leader's own: runs its share of the units (fleetd/agent/), and reports to
 * the leader through its session (uplink.h). */
#pragma once

#include <stdbool.h>
#include <stddef.h>

#include <uv.h>

#include "base/err.h"
#include "fleetd/agent/agent.h"
#include "fleetd/config/config.h"
#include "fleetd/machine/local_machine.h"
#include "fleetd/worker/uplink.h"
#include "net/cluster_port.h"
#include "protocol/fleet.pb-c.h"

struct file_store;
struct measurement;
struct worker;

struct worker_callbacks {
    /* The leader has accepted the session. False: this host must not follow that leader. */
    bool (*on_accepted)(const Fleet__SessionAccepted *accepted, void *data);
    void (*on_connected)(void *data);    /* The session is open. */
    void (*on_disconnected)(void *data); /* The session was open, and has ended. */
    /* A message for another part of fleetd: an API reply, certificates, or this host's removal. */
    void (*on_message)(const Fleet__SessionDown *message, void *data);
    /* Units here have changed. Called with or without a session. */
    void (*on_reports)(Fleet__UnitReport *const *reports, size_t count, void *data);
    void (*on_status)(void *data);      /* The status line may have changed. */
    size_t (*count_spares)(void *data); /* For HostHealth.spare_connections. */
};

/* 'config', 'machine' and 'file_store' must outlive it. */
struct worker *worker_new(uv_loop_t *loop, const struct config *config, struct local_machine *machine,
                          struct file_store *file_store, const struct worker_callbacks *callbacks,
                          void *data);
int worker_start(struct worker *worker, struct err *err); /* Begins to run units. */
void worker_free(struct worker *worker);                  /* NULL-safe; after worker_close(). */

/* This host is a member now: looks for the leader, and opens a session to it. */
void worker_connect(struct worker *worker, struct port *port);
/* Ends the session. 'done' may come from inside this call. */
void worker_disconnect(struct worker *worker, void (*done)(void *data), void *data);

void worker_turn(struct worker *worker);       /* Once in each turn of the loop, before it sleeps. */
void worker_report_all(struct worker *worker); /* All units of this host count as changed. */
void worker_announce(struct worker *worker);   /* Tells the leader what has changed about this host. */
void worker_set_voters(struct worker *worker, unsigned voters); /* worker_announce() tells the leader, too. */
void worker_reconfigure(struct worker *worker);                 /* The configuration was read again. */

void worker_set_stopping(struct worker *worker); /* fleetd stops. The session stays open for a while. */
/* Ends what is left, after worker_disconnect(). Units run on. */
void worker_close(struct worker *worker, void (*done)(void *data), void *data);

/* ---- for other parts of fleetd ---- */

struct agent *worker_agent(const struct worker *worker);
const struct measurement *worker_measurement(const struct worker *worker); /* The latest one. */
struct uplink *worker_uplink(const struct worker *worker); /* NULL: no member, or not any more. */
bool worker_is_connected(const struct worker *worker);     /* Whether the session to the leader is open. */
/* Reports that the leader does not have yet; borrowed. */
Fleet__UnitReport *const *worker_reports(const struct worker *worker, size_t *ret_count);

struct streams *worker_streams(struct worker *worker);
void worker_tick(struct worker *worker, uint64_t now_ms);
