/* SPDX-License-Identifier: Apache-2.0 */
/* Asynchronous calls to systemd's D-Bus API (org.freedesktop.systemd1(5)). Every call to systemd goes through
 * systemd_send(). Its reply callback only stores facts; reconcile.c runs after it. If a call for several
 * units fails, systemd_retry_alone() repeats it for each unit alone, so that a bad unit does not harm the
 * others. */
#pragma once

#include "fleetd/agent/state.h"

#define SYSTEMD "org.freedesktop.systemd1"

struct systemd_call;
typedef void systemd_reply(struct systemd_call *call, sd_bus_message *m, const sd_bus_error *error);

/* A call under way. 'reply' is called once, and never after the connection was lost. */
struct systemd_call {
    struct agent *agent;
    sd_bus_slot *slot;
    systemd_reply *reply;
    /* The units of the call; busy until the reply, if the caller has set them so. */
    struct local_unit **units;
    size_t count;
    uint64_t tag; /* Of systemd_send_tagged(). */
    struct systemd_call *prev, *next;
};

/* New messages; NULL if one cannot be made: then the connection is being closed. Methods are those of
 * systemd's Manager, with arguments as for sd_bus_message_append(3). */
sd_bus_message *systemd_new_call(struct agent *agent, const char *method, const char *types, ...);
sd_bus_message *systemd_new_get(struct agent *agent, const char *unit, const char *property);
sd_bus_message *systemd_new_get_service(struct agent *agent, const char *service, const char *property);
sd_bus_message *systemd_new_get_all(struct agent *agent, const char *unit, const char *interface);
sd_bus_message *systemd_new_get_own(struct agent *agent, const char *property); /* Of systemd's Manager. */
/* 'method' starts a job of the unit, which replaces the unit's present job. */
sd_bus_message *systemd_new_job(struct agent *agent, const char *method, const char *unit);

/* The first argument is the array of the units' names. */
sd_bus_message *systemd_new_for_units(struct agent *agent, const char *method,
                                      struct local_unit *const *units, size_t count);

/* Sends 'm', and takes it over. Does nothing if it is NULL. */
void systemd_send(struct agent *agent, sd_bus_message *m, systemd_reply *reply,
                  struct local_unit *const *units, size_t count);
/* The same for one unit, or NULL. The reply finds its subject by the tag. */
void systemd_send_tagged(struct agent *agent, sd_bus_message *m, systemd_reply *reply,
                         struct local_unit *unit, uint64_t tag);
systemd_reply systemd_ignore_reply;

/* For a reply with an error: calls 'send' for each unit of the call alone; or, if it is the only one, sets
 * the unit idle and failed. */
void systemd_retry_alone(struct systemd_call *call, const char *verb, const sd_bus_error *error,
                         void (*send)(struct agent *, struct local_unit *const *, size_t));

/* Whether the connection allows no more calls at present. */
bool systemd_calls_full(const struct agent *agent);

/* Only for the end of fleetd: blocks until the reply or a timeout. Takes 'm', which may be NULL. Returns a
 * negative errno if the call has failed. */
int systemd_send_and_wait(struct agent *agent, sd_bus_message *m);

/* Blocks until systemd has handled all pending calls, or until a timeout. systemd may drop the calls of a
 * closed connection. */
void systemd_calls_deliver(struct agent *agent);

/* Forgets all calls: the connection is lost. */
void systemd_calls_drop(struct agent *agent);

/* Like "systemctl reset-failed": the unit is not "failed" any more, and its start limit counts from zero. */
void systemd_reset_failed(struct agent *agent, const char *unit);

const char *systemd_error_text(const sd_bus_error *error);

/* Whether systemd could read the unit's file, but not load it. Such an error has the name of an errno. */
bool systemd_failed_to_load(const sd_bus_error *error);

/* Whether the host's state is the cause, not the unit: the same call may succeed later. */
bool systemd_is_transient(const sd_bus_error *error);

/* The number of the job with this object path; 0: it is none. */
uint32_t systemd_job_id(const char *path);

/* One row of ListUnitsByNames and ListUnitsByPatterns; valid as long as the message. */
struct systemd_row {
    const char *id, *description, *load_state, *active_state, *sub_state, *following, *path, *job_type,
        *job_path;
    uint32_t job_id;
};
#define SYSTEMD_ROW "(ssssssouso)"

/* Reads the next row; returns 0 behind the last one. */
int systemd_read_row(sd_bus_message *m, struct systemd_row *row);

/* A property to read from PropertiesChanged or from the reply to GetAll. */
struct systemd_property {
    const char *name;
    void *value;      /* Unchanged if the message lacks the property. A text lives as long as the message. */
    const char *type; /* A basic type of D-Bus; NULL: 'read' reads the whole variant. */
    int (*read)(sd_bus_message *m, void *value);
};

/* Reads a dictionary "a{sv}", and skips all other properties. Stops at the first error. */
int systemd_read_properties(sd_bus_message *m, const struct systemd_property *properties, size_t count);

/* Reads the variant of the property Job into a uint32_t: the job's id; 0: the unit has none. */
int systemd_read_job_id(sd_bus_message *m, void *ret);

/* Reads the variant of an InvocationID into char[AGENT_INVOCATION_SIZE], unless the unit has none. */
int systemd_read_invocation(sd_bus_message *m, void *ret);
