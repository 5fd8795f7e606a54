/* SPDX-License-Identifier: Apache-2.0 */
/* Which unit goes on which machine, and why. Pure: facts in, a plan out. The same facts give the same plan in
 * whatever order they are given, and planning again after the plan was carried out gives an empty one.
 * docs/design/placement.md has the rules. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/cleanup.h"
#include "constraints/recheck.h"
#include "units/requirements.h"
#include "units/state.h"

struct plan_label {
    const char *key, *value;
};

/* What a machine has for the units that fleet places: its memory and CPUs, less what all else there uses. */
struct plan_capacity {
    bool known;         /* No: an older fleet runs there, which does not tell. */
    uint64_t installed; /* All its memory, in bytes: for reservations in percent. */
    uint64_t memory;    /* In bytes. */
    unsigned cpu;       /* In percent of one CPU. */
    unsigned cpus;      /* How many it has; 0 means 1. */
};

struct plan_denial {
    const char *credential; /* One that the unit needs and the machine may not get; NULL: there is none. */
    bool is_lapsed;         /* The machine could get it with its former key. */
};

/* 'stays': the unit may be running on the machine already. */
typedef struct plan_denial plan_denied_credential(const void *data, const struct requirements *requirements,
                                                  const char *machine, bool stays);

/* A machine that is neither available nor lost keeps its units, and gets no new ones. */
struct plan_machine {
    const char *id, *hostname;       /* 'hostname' may be NULL. */
    const struct plan_label *labels; /* Sorted by key. */
    size_t label_count;
    bool available;          /* May get new units: it is alive, and not cordoned. */
    const char *unavailable; /* Why it gets none, for people; NULL: no particular reason. */
    bool cordoned;           /* It is not available only because it is cordoned or drained. */
    bool lost;               /* Its units must be placed elsewhere. */
    bool awaits_reboot;      /* It is queued for a reboot. */
    bool reports_devices;    /* Its labels name its devices (units/quadlet/devices.h). Otherwise all fit. */
    const char *drain_cause; /* Why 'lost' is set for a machine that is not lost, as in "is being drained";
                                begins with "is". */
    struct plan_capacity capacity;
    plan_denied_credential *denied_credential; /* NULL: it may get all. */
    const void *credential_data;
};

/* A copy of a unit reserves what its own revision says. If the unit is placed on its machine, it replaces the
 * copy.
 */
struct plan_copy {
    const char *machine; /* Its id. */
    const struct requirements *requirements;
    bool present; /* The machine has it. A held back copy is listed for the other machines, too. */
    bool stops;   /* It is not needed any more. A unit that needs its port can wait on the machine. */
};

struct plan_unit {
    const char *name;
    const struct requirements *requirements; /* Read with the unit's name. */
    const char *const *avoided; /* Ids of machines that are only taken if no other fits; may be NULL. */
    const char *last_resort;    /* The id of a machine that comes even after those; NULL: none. */
    /* The copies with revisions of their own: those that run until the unit is active elsewhere, the kept one
     * first, or the held back ones of a global unit. None is on the unit's target. */
    const struct plan_copy *copies;
    uint32_t avoided_count, copy_count;
    const char
        *home; /* The id of a machine that runs the unit already: its place, if it fits there; NULL: none. */
    /* The id of the machine that it had last. It returns there if no other fits, even if that is cordoned.
     * NULL: none. */
    const char *lost_machine;
    const char *target; /* The id of its machine, which need not be in the facts; NULL: not placed. */
    /* The id of the only machine that it may be on, which need not be in the facts: a sticky unit's home.
     * NULL: none. */
    const char *bound_to;
    uint64_t launch;    /* Of a job: jobs wait in this order, and then by name. */
    const char *awaits; /* Of a job: why it cannot start yet, and so takes no machine; NULL: it can. */
    struct plan_recheck recheck; /* It has new content, which its machine must fit. */
    enum unit_state desired;
    bool avoids_reboots; /* It prefers machines that await no reboot, so that it need not move again. */
    bool keeps_copy;     /* The first copy is the kept one. It may run for long, so its conflicts count. */
    bool pinned;         /* It stays on its machine even if that is lost. */
    bool has_ended;    /* A job that has ended once: it does not bind the units that name it in MachineOf. */
    bool outdated;     /* A rollout is yet to update it. */
    bool shares_ports; /* Other instances of its template may have its ports on its machine. */
};

/* Names and ids are unique. */
struct plan_facts {
    const struct plan_machine *machines;
    size_t machine_count;
    const struct plan_unit *units;
    size_t unit_count;
    const struct strlist *destroyed_jobs; /* They count as jobs that have ended. May be NULL. */
};

struct plan_change {
    const char *unit, *from, *to; /* Borrowed from the facts; NULL: no machine. */
    char *reason;
};

struct plan_pending {
    const char *unit;
    char *reason; /* A summary; plan_explain() has the reason for each machine. */
    size_t place; /* Of a job: its place in the queue, from 1. Of other units: 0. */
    bool comes;   /* Of a job: it has room somewhere as soon as other jobs have ended. */
};

struct plan {
    struct plan_change *changes; /* First the units that lose their place, by name; then those that get one,
                                    in the order of placing. */
    size_t change_count, change_capacity;
    size_t pending_count; /* Units that are to run and get no machine. */
    size_t queue_count;   /* The jobs among them. */
    /* The plan has stopped early (kept/kept_plan.h). Its placements are the first ones of the whole plan. */
    bool incomplete;

    /* NULL before plan_list_pending(). */
    struct plan_pending *pending; /* By name. */
    size_t *queue;                /* The jobs in the order of the queue, as indices of 'pending'. */

    struct planner *planner; /* The cluster as it is when the plan has been carried out. */
    const struct plan_change **changes_by_name;
    struct known_pending *known; /* The reasons that were asked for. */
    struct strlist texts;        /* Of a plan without a planner: those that its changes point to. */
};

/* The facts are borrowed until the plan is freed. */
struct plan *plan_new(const struct plan_facts *facts);
/* The same plan, made without any short cut. It is slow, and serves to check the others. */
struct plan *plan_new_reference(const struct plan_facts *facts);
void plan_free(struct plan *plan);
DEFINE_FREEP(struct plan, plan)

/* NULL: the unit stays where it is. */
const struct plan_change *plan_find_change(const struct plan *plan, const char *unit);

/* Sets 'pending' and 'queue' of a complete plan, and returns the plan. */
struct plan *plan_list_pending(struct plan *plan);
/* NULL: the unit is not pending. The reason is made at the first call, and borrowed as long as the plan. */
const struct plan_pending *plan_find_pending(const struct plan *plan, const char *unit);

/* Whether the unit waits, and a machine would take it with more memory or CPU. */
bool plan_lacks_room(const struct plan *plan, const char *unit);

/* Whether the global unit is to run on the machine when the plan has been carried out. If not, *ret_reason
 * (may be NULL) says why; the caller owns it. False, too, for units and machines that are not in the facts,
 * and for units that are not global. */
bool plan_global_wanted(const struct plan *plan, const char *unit, const char *machine, char **ret_reason);

/* Whether the newest revision of the global unit applies to the machine, even if it is held back there. */
bool plan_global_fits(const struct plan *plan, const char *unit, const char *machine);

/* A global unit runs although its port is taken. Returns the first such machine and port, for people; NULL:
 * there is none. The caller owns the text. */
char *plan_global_port_clash(const struct plan *plan, const char *unit);

/* The active units that have the active unit 'unit' in their MachineOf, by name; NULL after the last one. */
const char *plan_follower(const struct plan *plan, const char *unit, size_t index);

/* The unit that the timer starts, if they share a machine for this reason when the plan has been carried out;
 * NULL: they do not. */
const char *plan_timer_service(const struct plan *plan, const char *timer);
/* The timers for which that is 'unit'; NULL after the last one. */
const char *plan_timer(const struct plan *plan, const char *unit, size_t index);

/* Whether the unit's MachineOf leads into a circle, directly or through other units. Units of a circle that
 * are placed stay, and the others are never placed. */
bool plan_leads_into_circle(const struct plan *plan, const char *unit);

/* Whether a unit would fit on a machine when the plan has been carried out, if the unit were not there
 * itself. */
struct plan_verdict {
    const char *machine; /* Borrowed from the facts. */
    size_t load;         /* The number of other active units there. */
    bool weighed;        /* The unit has options for which these two count. */
    size_t instances;    /* The number of other instances of its template there. */
    int reserved;        /* What is reserved there with the unit, in percent; -1: not known. */
    char *text;          /* Why it does not fit; NULL: it fits. */
};

struct plan_explanation {
    struct plan_verdict *verdicts; /* By machine id. */
    size_t count;
};

/* A verdict for each machine, also for inactive units ("if it were started"). NULL: the facts have no such
 * unit. */
struct plan_explanation *plan_explain(const struct plan *plan, const char *unit);
struct plan_explanation *plan_explain_first(const struct plan *plan, const char *unit,
                                            size_t max); /* Machines. */
void plan_explanation_free(struct plan_explanation *explanation);
DEFINE_FREEP(struct plan_explanation, plan_explanation)

/* Whether the unit's home, MachineID and MachineMetadata allow the machine, alive or not, and whatever runs
 * there.
 */
bool plan_allows(const struct plan *plan, const char *unit, const char *machine);

/* Why the unit does not fit on the machine; NULL: it does. 'moving': the machine is to become the unit's
 * home, and the units that it names in MachineOf= come along. The caller owns the text. */
char *plan_obstacle(const struct plan *plan, const char *unit, const char *machine, bool moving);

/* Puts the unit on the machine in the plan, as another scheduler wants it; NULL: takes it off its machine.
 * What it has reserved on the machine that it leaves is not free yet. Returns NULL, or why it cannot be
 * there; the caller owns it. */
char *plan_place(struct plan *plan, const char *unit, const char *machine);

/* What a machine has, and what all units there reserve when the plan has been carried out. */
struct plan_room {
    struct plan_capacity capacity;
    uint64_t memory; /* In bytes. */
    uint64_t cpu;    /* In percent of one CPU. */
};
/* False: the facts have no such machine. */
bool plan_room(const struct plan *plan, const char *machine, struct plan_room *ret);

/* Whether MachineID and MachineMetadata allow any of the facts' machines, alive or not, and whatever runs
 * there. Returns NULL if they do, or the option that no machine meets. The caller owns it. */
char *plan_unmet_option(const struct plan_facts *facts, const struct requirements *requirements);
