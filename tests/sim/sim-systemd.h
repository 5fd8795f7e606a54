/* SPDX-License-Identifier: Apache-2.0 */
/* The insides of the simulated systemd, shared by its files only: units and jobs (sim-systemd.c), the calls
 * of fleetd (sim-calls.c), the connection (sim-bus.c), sd-bus messages (sim-message.c), fleet-lease.service
 * and its effect on the units that are bound to it (sim-keeper.c), and the files in /run (sim-tmpfs.c). */
#pragma once

#include <systemd/sd-bus.h>

#include "tests/sim/sim.h"

#define SYSTEMD   "org.freedesktop.systemd1"
#define UNIT_PATH "/org/freedesktop/systemd1/unit"
#define JOB_PATH  "/org/freedesktop/systemd1/job/"

/* ---- sim-message.c: a message is a flat list of values; only its reader knows about containers ---- */

struct sim_value {
    char type;
    char *text;
    uint64_t number;
};

struct sd_bus_message {
    unsigned references;
    char *member, *path, *property;
    struct sim_value *values;
    size_t count, capacity, next;
    sd_bus_error error;
    bool failed;
};

sd_bus_message *sim_message_new(void);
void sim_message_add_text(sd_bus_message *m, const char *text);
void sim_message_add_number(sd_bus_message *m, uint64_t number);

/* ---- sim-bus.c ---- */

struct bus;

struct sd_bus_slot {
    unsigned references;
    bool dead;
    sd_bus_message_handler_t handler;
    void *data;
    char *member; /* The signal that a match waits for. */
    char *arg0;   /* The first argument of that signal; NULL: any. */
    struct sd_bus_slot *prev, *next;
};

struct sd_bus {
    struct systemd *systemd;
    struct sd_bus_slot *matches;
};

sd_bus_message *sim_signal_new(const char *member);
/* These send a message to fleetd, after the earlier ones, and take ownership of 'm'. 'slot' NULL: a signal.
 * 'unit': the unit that an answer is about, or NULL. */
void sim_bus_post(struct systemd *systemd, sd_bus_slot *slot, sd_bus_message *m);
void sim_bus_answer(struct systemd *systemd, sd_bus_slot *slot, sd_bus_message *m, struct sim_unit *unit);

/* ---- sim-systemd.c ---- */

/* The service that holds the lease of this host: programs/lease/keeper.c with systemd around it. */
struct sim_keeper {
    enum sim_state state;
    uint64_t round; /* The number of its starts: timers of an earlier start are void. */
    bool hung;      /* Its process is stopped by a signal. */
};

struct systemd {
    struct sim_host *host;
    struct sim_unit *units;
    struct sim_helper *helpers;
    struct sim_keeper keeper;
    struct {
        bool is_down;
        uint32_t restarts;
        uint64_t entered_us, left_us;
    } base; /* SIM_BASE */
    uint32_t last_job;
    const char *unlinkable; /* Links of this unit fail for the moment; NULL: none. */
    unsigned starts;        /* How many were asked for. */
    uint64_t busy_until_ms; /* Keeps answers and signals in order. */
    struct bus *bus;
    bool tries_job; /* The content on trial has Type=oneshot. */
};

struct sim_unit *sim_systemd_get(struct systemd *systemd, const char *name); /* Added if it is missing. */
const char *sim_active_word(enum sim_state state);                           /* ActiveState */
const char *sim_sub_word(enum sim_state state);                              /* SubState */
const char *sim_unit_sub_word(const struct sim_unit *unit);
/* 'run': the unit's InvocationID; 0: none. */
void sim_systemd_signal(struct systemd *systemd, const char *name, enum sim_state state, uint32_t run);

void sim_signal_job(struct systemd *systemd, const char *name, uint32_t id, const char *result);

void sim_unit_set_state(struct systemd *systemd, struct sim_unit *unit, enum sim_state state);
bool sim_unit_is_found(const struct sim_unit *unit); /* systemd has loaded it, or can. */
void sim_unit_load(struct sim_unit *unit);           /* systemd reads the unit's files. */
void sim_unit_unload(struct systemd *systemd, struct sim_unit *unit);
/* Begins a job, which replaces the unit's present one. Returns its id. */
uint32_t sim_unit_job(struct systemd *systemd, struct sim_unit *unit, int job);

bool sim_unit_is_bound(const struct sim_unit *unit); /* To the keeper, as systemd has loaded it. */
/* The keeper has started, or failed to start: goes on with the units that wait for it. */
void sim_systemd_keeper_is(struct systemd *systemd, bool active);
/* The keeper has ended: stops the units that are bound to it. */
void sim_systemd_unbind(struct systemd *systemd);

/* ---- sim-helpers.c ---- */

bool sim_is_helper(const char *name);
/* Begins a start or a stop. Returns the job's id; 0: there is no such service. */
uint32_t sim_helper_job(struct systemd *systemd, const char *name, bool stops);
void sim_helpers_off(struct systemd *systemd);

/* ---- sim-restarts.c ---- */

uint64_t sim_stamp_us(const struct systemd *systemd, unsigned rank);
void sim_restart_later(struct systemd *systemd, struct sim_unit *unit); /* Its process has failed. */
/* Counts a start. Returns the result of its job if systemd refuses it, or NULL. */
const char *sim_restart_refusal(const struct systemd *systemd, struct sim_unit *unit);
void sim_restart_add_properties(const struct systemd *systemd, const char *name, sd_bus_message *reply);

/* ---- sim-timers.c ---- */

void sim_timer_start(struct systemd *systemd, struct sim_unit *timer);
void sim_timer_service_ended(struct systemd *systemd, const struct sim_unit *service);
bool sim_timer_refers_to(const struct systemd *systemd, const struct sim_unit *service);
void sim_timer_add_properties(const struct sim_unit *timer, sd_bus_message *reply);

/* ---- sim-keeper.c ---- */

/* A unit waits for the keeper. Answered by sim_systemd_keeper_is(). */
void sim_keeper_want(struct systemd *systemd);
void sim_keeper_check(struct systemd *systemd); /* A unit that is bound to the keeper has ended. */
