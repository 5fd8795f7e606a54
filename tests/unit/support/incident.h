/* SPDX-License-Identifier: Apache-2.0 */
/* An incident is a fixed script of commands and faults for four hosts of the simulator (tests/sim/README.md).
 * It draws no option, command or fault, so it keeps its meaning when the seeds change theirs. Laws 1 to 16
 * are checked at each step.
 *
 * At first, h00 leads, and h03 has no vote. */
#pragma once

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>
#include <jansson.h>

#include "tests/sim/sim.h"
#include "units/quadlet/names.h"

#define HOST(index)     (&sim.hosts[index])
#define SERVICE(number) "[Service]\nExecStart=/bin/work " #number "\n"
#define CONTAINER(name) \
    "[" QUADLET_SECTION "]\n" QUADLET_FILE_OPTION "=" name ".container\n[Container]\nImage=" SIM_IMAGE "\n"
#define X_FLEET "[X-Fleet]\nUpdateWatchSec=1\n"
#define REST_MS 60000u /* Longer than the slowest stop and start. */

struct incident {
    void (*script)(unsigned variant);
    unsigned variants;
};

/* A test that runs the script once for each variant, from 0 on. Each variant has other delays. */
#define INCIDENT(script, variants)                            \
    {                                                         \
#script, incident_run, NULL, NULL, &(struct incident) \
        {                                                     \
            script, variants                                  \
        }                                                     \
    }
void incident_run(void **state);

void pass(uint64_t ms);

/* ---- commands: each returns when the leader has accepted it ---- */

void request(const char *method, const char *path, json_t *body); /* Takes 'body'. */
json_t *unit_to_apply(const char *unit, const char *text, const char *desired);
void change_units(json_t *first, json_t *second); /* In one request. Takes both; 'second' may be NULL. */
void apply(const char *unit, const char *text);
void apply_with_file(const char *unit, const char *text); /* Its preparations take some milliseconds. */
void apply_at_once(const char *unit, const char *text);
void set_desired(const char *unit, const char *desired);
void restart(const char *unit, bool at_once);
void set_credential(const char *name, const char *value);
void set_credential_for_later(const char *name, const char *value); /* It restarts nothing. */
void set_availability(unsigned host, const char *availability);
void allow_only(const char *hosts); /* "13": cordons all machines but h01 and h03. */

/* ---- faults ---- */

/* Restores the backup on h00, and frees it. The others join in this order, such as "321". */
void restore(struct strbuf *backup, const char *hosts);
void reboot(unsigned host);

/* ---- what the hosts' systemd has seen ---- */

const struct sim_unit *process_on(unsigned host, const char *unit); /* NULL: it does not run there. */
/* From now on, 'watched' counts the units whose names have this prefix. */
void watch_units(const char *prefix);

extern struct watched_units {
    const char *prefix;
    unsigned starts, least_active;
} watched;
