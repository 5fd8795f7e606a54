/* SPDX-License-Identifier: Apache-2.0 */
/* Law 40: no request reaches the wrong application, and no record lands in the other one's data. A process
 * belongs to the application that wrote its unit file. The law reads those files, the hosts' disks, the route
 * table, GET /services and the users' responses. */
#include <config.h>

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "raftstore/registry/applications.h"
#include "raftstore/registry/credentials.h"
#include "tests/sim/sim-swarm.h"
#include "tests/sim/swarm/pairs.h"

#define RECORDS "/records" /* For each volume and state directory, the application that has written last. */

enum harm {
    HARM_VISITOR,
    HARM_CLIENT,
    HARM_RECORD,
    HARM_LEFTOVER, /* A visitor reaches a revision from before the takeover of its unit. */
    HARM_COUNT,
};

/* The units with one prefix of --as, or with none. */
struct scope {
    bool is_allowed[HARM_COUNT];
    char *found[HARM_COUNT]; /* It is judged when all requests have their responses. */
};

static struct {
    struct name_map scopes;
    unsigned open_requests;
} law;

struct sim_pair_counts sim_pair_counts;

static struct scope *scope_of(const char *unit)
{
    const char *dash = strchr(unit, '-');
    _cleanup_(freep) char *prefix = xstrndup(unit, dash != NULL ? (size_t)(dash - unit) : 0);

    return NAME_MAP_ENSURE(&law.scopes, prefix, struct scope);
}

/* ---- what users were told ---- */

struct call {
    json_t *body;
    bool is_forced;
};

static const char *unit_of(const json_t *item)
{
    return json_string_value(item) ?: swarm_text(item, "name");
}

/* 'said' NULL: the response was lost, so it may have had any warning. */
static bool has_warning(const char *said, const char *words)
{
    return said == NULL || strstr(said, words) != NULL;
}

static void allow(const struct call *call, const char *asked, const char *said)
{
    struct scope *scope = scope_of(unit_of(json_array_get(json_object_get(call->body, "units"), 0)));
    const bool has_overruled =
        call->is_forced && (has_warning(said, "would reach both") || has_warning(said, "both write to it") ||
                            has_warning(said, "it would replace"));

    scope->is_allowed[HARM_CLIENT] |=
        has_warning(said, "takes it over") || has_warning(said, "the clients of that name reach both");
    scope->is_allowed[HARM_LEFTOVER] |=
        has_warning(said, "takes it over") && strstr(asked, "Publish") == NULL;
    scope->is_allowed[HARM_RECORD] |= has_warning(said, "has the data that the destroyed");
    for (enum harm harm = 0; harm < HARM_COUNT; harm++)
        scope->is_allowed[harm] |= has_overruled;
}

static void on_response(struct sim_request *request, unsigned status, void *data)
{
    _cleanup_(freep) struct call *call = data;
    _cleanup_(freep) char *said = xstrndup(request->reply ?: "", status != 0 ? request->reply_size : 0);

    if (sim.verbose)
        printf("%19sclient: %s: %u %s\n", "", request->body, status, said);
    if (status == 0 || status == 504 || status / 100 == 2)
        allow(call, request->body, status / 100 == 2 ? said : NULL);
    law.open_requests--;
    json_decref(call->body);
}

void pairs_post(struct sim_host *at, const char *path, json_t *body, bool is_forced)
{
    _cleanup_(freep) char *whole = xasprintf("/fleet/v1/%s", path), *text = json_dumps(body, JSON_COMPACT);

    law.open_requests++;
    sim_http(at, "POST", whole, text, on_response,
             xmemdup(&(struct call){body, is_forced}, sizeof(struct call)));
}

/* ---- what happens ---- */

/* The word behind 'key' in the process's unit file; NULL: there is none. The caller owns it. */
static char *word_of(const struct sim_unit *process, const char *key)
{
    const char *at = strstr(sim_content_text(swarm_revision_of(process)), key);

    return at != NULL ? xstrndup(at + strlen(key), strcspn(at + strlen(key), " :\n")) : NULL;
}

static bool is_leftover(const struct sim_unit *process, const char *owner)
{
    const struct registry_unit *unit = registry_application_member(sim_truth(), process->name);
    _cleanup_(freep) char *directory = xstrndup(owner, strcspn(owner, "-"));

    return unit != NULL && strstr(unit->directory, directory) == NULL;
}

/* The process meets 'what', which belongs to the application 'other'. */
static void meet(enum harm harm, const struct sim_host *host, const struct sim_unit *process,
                 const char *what, const char *other)
{
    static const char *const verbs[] = {"gets the visitors of", "gets the requests of", "writes to"};
    _cleanup_(freep) char *owner = word_of(process, PAIRS_OWNER);
    char **found;

    sim_pair_counts.meetings[harm]++;
    if (owner == NULL || other == NULL)
        sim_fail("a process of a pair has no owner");
    if (streq(owner, other))
        return;
    found = &scope_of(process->name)
                 ->found[harm == HARM_VISITOR && is_leftover(process, owner) ? HARM_LEFTOVER : harm];
    if (*found == NULL)
        *found = xasprintf("at %.3f, %s of %s on %s %s %s of %s", (double)sim.now_ms / 1000, process->name,
                           owner, host->name, verbs[harm], what, other);
}

static void on_began(const struct sim_host *host, const struct sim_unit *process)
{
    _cleanup_(freep) char *volume = word_of(process, "\nVolume="),
                          *directory = word_of(process, "\nStateDirectory="),
                          *owner = word_of(process, PAIRS_OWNER), *path = NULL;

    if (volume == NULL && directory == NULL)
        return;
    path = xasprintf("%s/%s", volume != NULL ? SIM_VOLUMES : SIM_DIRECTORIES, volume ?: directory);
    sim_file_write(&sim.hosts[host->index], "", path, "");
    if (sim_text_fails_on(host, sim_process_text(process)))
        return;
    meet(HARM_RECORD, host, process, path, sim_file(host, RECORDS, path) ?: owner);
    sim_file_write(&sim.hosts[host->index], RECORDS, path, owner);
}

/* Sends a request of 'what', which belongs to 'owner', to each instance of the service. */
static void reach(const json_t *services, const char *name, enum harm harm, const char *what,
                  const char *owner)
{
    const json_t *service, *instance;
    size_t i, j;

    json_array_foreach (services, i, service)
        json_array_foreach (json_object_get(service, "instances"), j, instance) {
            const struct sim_host *host = sim_host_by_id(swarm_text(instance, "machineID"));
            const struct sim_unit *process = sim_systemd_unit(host, swarm_text(instance, "unit"));

            if (streq(swarm_text(service, "name"), name) && process != NULL && process->state == SIM_ACTIVE)
                meet(harm, host, process, what, owner);
        }
}

static void send_visitors(const json_t *services)
{
    const struct registry_credential *table = registry_credential(sim_truth(), CREDENTIAL_ROUTES);
    _cleanup_(freep) char *text = table != NULL ? xstrndup((const char *)table->value, table->size) : NULL;
    char owner[64], service[64];

    for (char *rest = text; rest != NULL;)
        if (sscanf(strsep(&rest, "\n"), "http %63[^.].test %*s %63s", owner, service) == 2)
            reach(services, service, HARM_VISITOR, "the URL", owner);
}

static void send_clients(const json_t *services, const struct sim_host *host)
{
    for (const struct sim_unit *unit = sim_systemd_units(host); unit != NULL; unit = unit->next) {
        _cleanup_(freep) char *need = unit->state == SIM_ACTIVE ? word_of(unit, "\nNeeds=") : NULL,
                              *owner = need != NULL ? word_of(unit, PAIRS_OWNER) : NULL;

        if (need != NULL)
            reach(services, need, HARM_CLIENT, unit->name, owner);
    }
}

/* ---- the law ---- */

static void judge(struct scope *scope)
{
    for (enum harm harm = 0; harm < HARM_COUNT; harm++) {
        if (scope->found[harm] != NULL && !scope->is_allowed[harm])
            sim_fail("law 40: %s", scope->found[harm]);
        free(TAKE_PTR(scope->found[harm]));
    }
}

void pairs_law_look(void)
{
    json_t *reply = swarm_get("services");
    const json_t *services = json_object_get(reply, "services");

    send_visitors(services);
    for (unsigned i = 0; i < sim.host_count; i++)
        if (sim.hosts[i].powered)
            send_clients(services, &sim.hosts[i]);
    json_decref(reply);
    for (void *scope = name_map_first(&law.scopes); scope != NULL && law.open_requests == 0;
         scope = name_map_next(scope))
        judge(scope);
}

static void scope_done(void *data)
{
    for (enum harm harm = 0; harm < HARM_COUNT; harm++)
        free(((struct scope *)data)->found[harm]);
}

void pairs_law_end(void)
{
    name_map_done(&law.scopes, scope_done);
    law.open_requests = 0;
}

void pairs_law_begin(void)
{
    static const struct sim_observer observer = {.began = on_began};

    pairs_law_end(); /* The last run may have failed. */
    sim.observer = &observer;
}
