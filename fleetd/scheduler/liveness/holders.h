/* SPDX-License-Identifier: Apache-2.0 */
/* Which machines may still run a unit. A unit is started elsewhere only when there is none, except in a
 * handover.
 *
 * Units with OnDisconnect=stop run under a lease. If the option was changed from keep to stop, older copies
 * know nothing of a lease: a machine that was lost before it carried out the change, or let go of the unit,
 * may run such a copy for ever. registry_unit.leased says that there is none.
 *
 * When a person has confirmed that a lost machine is off, the registry forgets what that machine had. If the
 * machine was not off, it returns with copies that the registry does not expect there: unlisted ones. Until
 * it has let go of them, each leader must assume that it may run any unit without a lease. */
#pragma once

#include "fleetd/scheduler/state.h"

/* The host that must let go of the unit before the unit can be assigned to the machine; NULL: none. It may be
 * that machine itself, if it is still about to stop the unit. */
const struct host *scheduler_holder(const struct scheduler *scheduler, const struct registry_unit *unit,
                                    const char *machine_id);

/* Whether none of the unit's previous machines may have anything of it. Lost machines count only while a
 * lease of theirs may hold. */
bool scheduler_previous_are_done(const struct scheduler *scheduler, const struct registry_unit *unit);
/* Whether one of them is lost, and may run a copy without a lease. */
bool scheduler_previous_is_lost(const struct scheduler *scheduler, const struct registry_unit *unit);
/* Whether they are done, and none is lost in this way: the registry may forget the previous machines. */
bool scheduler_previous_are_forgettable(const struct scheduler *scheduler, const struct registry_unit *unit);

/* A lost host, other than 'except' (may be NULL), that may run a copy without a lease of a unit with
 * OnDisconnect=stop; NULL: none. */
const struct host *scheduler_lost_holder(const struct scheduler *scheduler, const struct registry_unit *unit,
                                         const struct host *except);
/* Whether the unit is placed on such a host. Then it stays there. */
bool scheduler_stays_lost(const struct scheduler *scheduler, const struct registry_unit *unit);
/* scheduler_stays_lost(), if the unit's machine were lost now. */
bool scheduler_would_stay_lost(const struct scheduler *scheduler, const struct registry_unit *unit);
/* Whether every copy of the unit that may run is under a lease now, and the registry does not know it yet. */
bool scheduler_becomes_leased(const struct scheduler *scheduler, const struct registry_unit *unit);

/* Whether the host reports a copy of a unit that the registry does not expect there. */
bool scheduler_has_unlisted(const struct scheduler *scheduler, const struct host *host);

/* Whether the unit ends on a host whose fleetd hangs, because its lease is not renewed. False if the host may
 * run an older copy without a lease. */
bool scheduler_lease_runs_out(const struct host *host, const struct registry_unit *unit);
/* When the unit has surely ended by itself on a silent host; 0: it has; UINT64_MAX: never, for no lease ends
 * it there. The unit may have been destroyed. */
uint64_t scheduler_unheard_end_ms(const struct scheduler *scheduler, const struct host *host,
                                  const char *unit);
