/* SPDX-License-Identifier: Apache-2.0 */
/* Shares: the messages that tell each machine which units to run, and which to let go of. The first share of
 * a session names all units of the machine; the following ones name what has changed. A unit that the machine
 * is to run is left out until nothing is in its way; struct wait_reason says what is.
 */
#pragma once

#include "fleetd/scheduler/state.h"

/* A session was opened: sends the first share, or holds it back until a decision has been made. */
void scheduler_begin_shares(struct scheduler *scheduler, struct host *host, struct effects *out);
/* Sends the first shares that were held back, except those whose decision is still in flight. */
void scheduler_send_held_shares(struct scheduler *scheduler, struct effects *out);
/* Sends each host what has changed for the marked units. */
void scheduler_update_shares(struct scheduler *scheduler, struct effects *out);

/* Marks the units that the host is to have and that are not assigned to it yet. */
void scheduler_mark_unassigned(struct scheduler *scheduler, struct host *host);

/* Why the leader holds back a change of a unit on a host. The first kind that applies counts. */
struct wait_reason {
    enum wait_kind {
        WAIT_NONE,
        WAIT_MOVE,       /* A new revision is not started on a machine that it is about to leave. */
        WAIT_RUN,        /* The registry lacks a run of the job, which may have succeeded elsewhere. */
        WAIT_DATA,       /* The data of 'unit' on the host may be outdated (homes/restore.h). */
        WAIT_HOLDER,     /* 'holder' must let go of the unit. */
        WAIT_PEER,       /* 'unit' must be assigned to the host first. */
        WAIT_SERVICE,    /* The timer starts 'unit', and systemd refuses it without that. */
        WAIT_COLOCATED,  /* 'holder' must let go of 'unit', which is assigned together with this one. */
        WAIT_CONFLICT,   /* The host must stop 'unit'. */
        WAIT_NEED,       /* The service or job 'need' is not ready. */
        WAIT_CLIENT,     /* 'unit' needs this one, and stops first. */
        WAIT_WITHDRAWAL, /* Its clients are being sent to other instances. */
    } kind;
    const char *unit; /* Borrowed until the next change. */
    const struct host *holder;
    char *need;
};

void wait_reason_done(struct wait_reason *wait);

/* The timer's service, or the unit in MachineOf=, that must come to the host first; NULL: none. */
const char *scheduler_awaited_tie(const struct scheduler *scheduler, const struct host *host,
                                  const struct registry_unit *unit);

/* Why the host is not sent the unit's wanted generation, and why it is not told to stop the unit. */
struct wait_reason scheduler_wait_to_assign(const struct scheduler *scheduler, const struct host *host,
                                            const struct registry_unit *unit);
struct wait_reason scheduler_wait_to_stop(const struct scheduler *scheduler, const struct host *host,
                                          const char *unit);
