/* SPDX-License-Identifier: Apache-2.0 */
/* What the leader knows of each machine that the registry does not: whether it is alive, what it reports, and
 * which units were assigned to it. */
#pragma once

#include "base/budget.h"
#include "base/name_index.h"
#include "base/name_map.h"
#include "base/str.h"
#include "fleetd/scheduler/copy_state.h"
#include "fleetd/scheduler/effects.h"
#include "fleetd/scheduler/gate.h"
#include "fleetd/scheduler/host_index.h"
#include "fleetd/scheduler/machine_state.h"
#include "fleetd/scheduler/placement/capacity.h"
#include "protocol/host_findings.h"
#include "raftstore/registry/registry.h"

/* A machine may report that many units that the registry does not have: units that were destroyed while the
 * machine was away. A compromised machine could report any number of them. */
#define REPORTS_UNKNOWN_MAX 4096u

struct host_report {
    char *unit;
    bool unknown;  /* The registry did not have the unit at its first report; counted in the host's
                      'unknown_count'. */
    bool triggers; /* The unit is up and starts others by itself; counted in the host's 'trigger_count'. */
    bool stray;    /* The unit was not assigned to the host (gate.h); counted in the host's 'stray_count'. */
    struct scheduler_report report;
    uint64_t since_ms; /* When this leader first heard of this start, and of this phase. */
    NAME_LIST_HANDLE(struct host_report) hh;
};

/* What a machine was told to do with a unit. Kept until the machine reports that it has
 * nothing of the unit, and the unit is assigned to it again only after that report. */
struct assignment {
    char *unit;
    /* The unit's requirements at that time; the unit may have been destroyed since. NULL: unknown. */
    struct requirements *requirements;
    uint64_t generation; /* The unit's generation at that time; 0: the machine was told to let go of the unit,
                            and has not reported yet that it has. */
    uint64_t last_generation; /* The machine may carry it out until it hears that it must let go. */
    uint64_t share;           /* The number of the last share that assigned the unit. */
    uint64_t withdrawn_ms;    /* host_withdrawn_ms() */
    bool leaves; /* The machine must let go of the unit, now or when another machine has taken over. */
    NAME_LIST_HANDLE(struct assignment) hh;
};

/* The shutdown of a machine. Each session begins with what the machine itself says of it.
 *
 *      NONE --announced--> BEGUN --gathering time is over--> MOVING --nothing more can move--> READY
 *        ^                   |                                  |                                |
 *        '-------------------+---- cancelled, or a new session without a shutdown ---------------'
 *
 * From BEGUN on, the machine gets no new units. From MOVING on, units that fit elsewhere leave it. READY: the
 * machine was told that it need not delay its shutdown any longer. */
enum host_shutdown {
    SHUTDOWN_NONE,
    SHUTDOWN_BEGUN,
    SHUTDOWN_MOVING,
    SHUTDOWN_READY,
};

/* A run that a machine has reported. Owns its texts. */
struct ended_run {
    char *unit;
    struct registry_run run;
};
void ended_run_done(struct ended_run *run);

#define HOST_IP_SIZE      46u /* The longest IPv6 address, and a NUL. */
#define HOST_TROUBLE_SIZE 200u

/* What a machine says of itself in its heartbeats. */
struct host_health {
    bool known; /* This leader has had a heartbeat. */
    bool systemd_lost, disk_low, reboot_required;
    bool renewal_overdue; /* Of its certificate. */
    uint64_t disk_free;   /* With 'disk_low': in bytes. */
    char full_disk[120];  /* This and the next one: as in HostHealth. */
    uint64_t full_disk_free;
    char disk_uses[300], disk_advice[240]; /* For people; "": unknown. */
    bool disk_uses_pending;
    bool claims_spares;     /* As in HostHealth. */
    bool private_ports;     /* The value of the setting that it follows. */
    bool all_ports;         /* That value is "all". */
    unsigned open_ports;    /* Its private ports that other hosts can reach. */
    uint32_t routed_ranges; /* protocol/service_ranges.h */
    char ports_error[200];  /* Why its rules are not as the setting says; "": they are. */
    char lost_ip[HOST_IP_SIZE], lost_ip_key[HOST_IP_SIZE], present_ip[HOST_IP_SIZE]; /* As in HostHealth. */
    char findings[HOST_FINDINGS_SIZE]; /* This and the next one: as in HostHealth. */
    bool findings_pending;
};

/* What the leader has found out about a machine. */
struct host_diagnosis {
    bool knows_clock;
    bool is_clock_of_majority;       /* 'clock_ahead_ms' compares with most machines, not with the leader. */
    int64_t clock_ahead_ms;          /* 0: the clock is right. */
    char trouble[HOST_TROUBLE_SIZE]; /* Why it opens no session; "": unknown. */
};

/* What other machines have found of a machine's cluster port (problems/cluster_ports.h). */
struct port_health {
    uint64_t due_ms;   /* Of the next check. */
    bool is_open;      /* The last check has succeeded. */
    unsigned failures; /* In a row. */
    char failure[200]; /* The last one, for people. */
};

struct host {
    char id[MACHINE_ID_SIZE];
    struct host_index *index;
    struct name_index reports_by_unit, assignments_by_unit; /* Near the id, which a lookup has just read. */
    enum machine_state state;                               /* Set by host_set_state(). */
    uint64_t session_id;                                    /* 0: no session. */
    uint64_t message_ms;     /* Its last heartbeat or message to this leader; 0: there was none. */
    uint64_t heard_ms;       /* The same, or when this leader began, plus any excused silence. */
    bool called;             /* It has opened a session with this leader, and so reported what it has. */
    uint64_t lease_until_ms; /* All leases that it may hold have ended then, by this host's clock; 0: it never
                                had one. */
    bool removed;            /* No member any more: forgotten as soon as it has nothing, or is LOST. */
    /* It has copies of units that the registry does not expect there (holders.h). Until the host has called,
     * the registry's note of it. */
    bool unlisted;
    bool departed; /* Removed, and known only because it may have had units that were destroyed since. Such a
                      machine was most likely switched off long ago. */

    /* The failure detector. */
    /* LOST long ago, or before this leader began: the mass-failure brake does not count it. */
    bool long_lost;
    enum machine_state proposed; /* The state that was last proposed to the registry: LOST or READY. */
    uint64_t proposed_ms;
    bool answers;         /* Its kernel has answered on fleetd's port while fleetd was silent. */
    uint64_t answered_ms; /* The last such answer. */
    uint64_t refused_ms;  /* When it last refused a connection to that port; 0: never. */
    /* When that port last accepted a connection although fleetd was stopped; 0: never. */
    uint64_t stand_in_ms;
    /* While it is MISSING: when it becomes LOST if it stays silent; 0: the brake is on. */
    uint64_t give_up_ms;

    /* discovery/pings.h */
    unsigned missed_pings; /* Rounds since its last message. */
    bool is_unresponsive;

    struct machine_capacity capacity; /* As it was last told. */
    struct host_health health;
    struct port_health port;
    struct host_diagnosis diagnosis;

    enum host_shutdown shutdown;
    uint64_t shutdown_ms;      /* When the shutdown was announced. */
    uint64_t shutdown_half_ms; /* When half of the time is over that it waits. */
    /* Its systemd is stopping all units, and its fleetd stays for the last rounds of mirrors. */
    bool is_stopping, awaits_last_rounds;

    struct host_report *reports;
    size_t unknown_count; /* Reports of units that the registry did not have. */
    size_t trigger_count; /* Reports of timers, sockets and paths that are up: they start other units. */
    size_t stray_count;
    struct host_gate gate;
    struct budget budget;                  /* machine_budget.h */
    struct budget file_budget;             /* own_files.h */
    struct budget unit_events, own_events; /* events/notes.h */
    bool is_stop_muted;                    /* The latest stop of its fleetd has no event. */

    size_t open_run_count;       /* Its ended runs that the registry does not have yet (runs.h). */
    struct name_map global_runs; /* The last struct ended_run of each global unit. */

    /* While it is being drained: the registry's time for running jobs, and when that is over by this host's
     * clock; UINT64_MAX: it is over. */
    uint64_t drain_until_wall_ms, drain_due_ms;

    struct assignment *assignments;
    size_t leaving_count; /* Assignments that leave. */
    /* Units of which the host may have a copy that the plan does not count (placement/facts.c). */
    struct name_set uncounted;
    uint64_t share_count;     /* Shares that were sent in this session. */
    uint64_t session_version; /* Of the registry, when this session began. */
    bool share_held;          /* The first share of the session waits for a decision (assignments.c). */
    bool conflict_waits;      /* Some unit waits until a unit that it conflicts with is stopped here. */
    uint64_t awaited_ms; /* The earliest end of a lease that a unit of this machine waits for; 0: none. */

    /* While shares are updated: the marks that concern the host, by unit name. */
    const struct mark **marks;
    size_t mark_count, mark_capacity;

    /* While it is LOST: the units that it had, or may have had. Complete only if it had called. */
    struct strlist had;
    struct strlist runs; /* The units in 'had' that may still run there. */
    NAME_LIST_HANDLE(struct host) hh;
};

/* A list of hosts is sorted by id. */
struct host *host_find(struct host *hosts, const char *id);
/* Adds the host, as EXPECTED, if it is missing. */
struct host *host_get(struct host **hosts, struct host_index *index, const char *id, uint64_t now_ms);
void host_set_state(struct host *host, enum machine_state state);
/* The turn must look at the host: adds it to the busy ones. */
void host_attend(struct host *host);
/* Whether the plan counts what the unit needs on the host. It counts all copies but those that stop. 'unit'
 * may be NULL. */
bool host_is_in_plan(const struct host *host, const struct registry_unit *unit);
/* The kept plan must read the facts of the machine again, or those of a unit there. Such a unit concerns the
 * machine's facts only while it is leaving. */
void host_outdate(struct host *host);
void host_outdate_unit(struct host *host, const char *unit);
void host_remove(struct host **hosts, struct host *host);

/* ---- reports ---- */

/* Stores a host's report of a unit. Returns whether it changes anything. 'exists': the registry has the unit.
 * Unknown units beyond REPORTS_UNKNOWN_MAX are not stored. A report that
 * the unit is gone counts only if the host had received every assignment of the unit; otherwise the host may
 * be about to start it. */
bool host_set_report(struct host *host, const struct checked_report *report, bool exists);
/* NULL: there is none, or 'host' is NULL. */
const struct scheduler_report *host_report(const struct host *host, const char *unit);
/* Since when the unit has been reported in its present phase, without another start; 0: it is not reported.
 */
uint64_t host_report_since_ms(const struct host *host, const char *unit);
void host_forget_reports(struct host *host);

bool host_has_stray(const struct host *host, const char *unit);
void host_adopt_stray(struct host *host,
                      const char *unit); /* It is none any more: the host is to have the unit. */
/* Forgets the unit's report and assignment. 'unit' may belong to the report. */
void host_forget_unit(struct host *host, const char *unit);

/* ---- assignments ---- */

/* Whether the host was told to have this generation of the unit (0: any), and not to let go of it since. */
bool host_is_assigned(const struct host *host, const char *unit, uint64_t generation);
uint64_t host_assigned_generation(const struct host *host, const char *unit); /* 0: none. */
/* Notes that the next share assigns the unit, with a revision that has these requirements. */
void host_assign(struct host *host, const char *unit, const struct requirements *requirements,
                 uint64_t generation);
/* Notes that the host must let go of the unit. Holds until the host reports the unit as gone. */
void host_unassign(struct host *host, const char *unit);
/* Notes that the host keeps the unit for now, and must let go of it soon. Holds until a newer generation is
 * assigned. */
void host_hand_over(struct host *host, const char *unit);
bool host_is_handing_over(const struct host *host, const char *unit);
bool host_is_letting_go(const struct host *host, const char *unit);
/* When clients were first told to go to other instances of what the unit announces (withdrawal.h); 0: they
 * were not. Holds until a newer generation is assigned. */
uint64_t host_withdrawn_ms(const struct host *host, const char *unit);
void host_set_withdrawn(struct host *host, const char *unit, uint64_t since_ms);
/* A unit that leaves the host and conflicts with the unit 'name', which has these Conflicts; NULL: none. */
const char *host_leaving_conflict(const struct host *host, const char *name, const struct strlist *conflicts);
/* Another unit that the host is stopping, and that has one of these ports; NULL: none. */
const char *host_leaving_port(const struct host *host, const char *name, const struct service_rules *service);
/* Another instance of the unit's template that leaves the host; NULL: none. */
const char *host_leaving_sibling(const struct host *host, const char *name);
void host_forget_assignments(struct host *host);

/* ---- what a host may have ---- */

/* Whether the host reports the unit, or the unit was assigned to it and not reported as gone since. */
bool host_may_have(const struct host *host, const char *unit);
bool host_may_have_any(const struct host *host);

/* Whether it is unknown what the host has: it has not called this leader, and is not LOST. */
bool host_is_unknown(const struct host *host);

/* Whether the unit may run on a host that has called this leader and is silent now. A unit that was down may
 * have been started since by a timer, socket or path unit that was up there. */
bool host_may_run(const struct host *host, const char *unit);

/* The host becomes LOST: replaces its reports and assignments by the lists 'had' and 'runs'. */
void host_remember_units(struct host *host);
bool host_had(const struct host *host, const char *unit); /* When it became LOST. */
/* The host is back: its new reports count, not what is remembered. */
void host_forget_units(struct host *host);
