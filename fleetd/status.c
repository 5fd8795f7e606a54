/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/status.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <systemd/sd-daemon.h>

#include <jansson.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/str.h"
#include "base/times.h"
#include "base/utf8.h"
#include "fleetd/http/json.h"
#include "fleetd/leader/sessions/succession.h"
#include "fleetd/membership/moved_address.h"
#include "fleetd/membership/removal.h"
#include "fleetd/parts.h"
#include "net/address.h"
#include "raftstore/store.h"

struct status {
    const struct parts *parts;
    char line[256];
    bool ready, stopping;
};

/* ---- for systemd ---- */

/* A new certificate helps only if this host's clock is right. */
static void describe_expiry(const struct parts *parts, size_t units_here, char *to, size_t size)
{
    _cleanup_(freep) char *end = wall_format(local_machine_credentials(parts->machine)->info.not_after_ms),
                          *now = wall_format(wall_ms() / 60000 * 60000); /* systemd is told of each change. */

    if (uplink_clock(worker_uplink(parts->worker)) == UPLINK_CLOCK_PLAUSIBLE)
        snprintf(to, size,
                 "this host's certificate has expired at %s, and it is %s (fleetctl join HOST:PORT "
                 "--token-file FILE gives it a new one); %zu units here keep running",
                 end, now, units_here);
    else
        snprintf(to, size,
                 "this host's clock shows %s, after the expiry of its certificate at %s: check the clock "
                 "(timedatectl); %zu units here keep running",
                 now, end, units_here);
}

static void describe_status(const struct parts *parts, char *to, size_t size)
{
    const struct store *store = leader_store(parts->leader);
    size_t units, machines, units_here = agent_unit_count(worker_agent(parts->worker));

    if (local_machine_member(parts->machine)->removed) {
        removal_describe(parts->membership, to, size);
        return;
    }
    if (!local_machine_is_member(parts->machine)) {
        membership_describe(parts->membership, to, size);
        return;
    }
    if (credentials_ended(local_machine_credentials(parts->machine), wall_ms()) &&
        !worker_is_connected(parts->worker)) {
        describe_expiry(parts, units_here, to, size);
        return;
    }
    if (local_machine_superseded(parts->machine) != NULL) {
        snprintf(to, size,
                 "takes no part in its cluster, whose data was recovered elsewhere (see the journal); "
                 "%zu units here keep running",
                 units_here);
        return;
    }
    if (!local_machine_has_store(parts->machine)) {
        snprintf(to, size, "disk is full: no copy of the cluster's data here; %zu units here keep running%s",
                 units_here, worker_is_connected(parts->worker) ? "" : ", no session to a leader");
        return;
    }
    units = registry_unit_count(store_registry(store));
    registry_machines(store_registry(store), &machines);
    if (store_leads(store))
        snprintf(to, size, "leader, term %llu, %zu machines, %zu units, %zu here%s",
                 (unsigned long long)store_term(store), machines, units, units_here,
                 parts->config->disable_engine ? "; places nothing (disable_engine)" : "");
    else if (worker_is_connected(parts->worker) && store_leader_address(store)[0] == '\0')
        snprintf(to, size, "has a session to the leader, %zu units here", units_here);
    else if (worker_is_connected(parts->worker))
        snprintf(to, size, "follows %s, term %llu, %zu units here", store_leader_address(store),
                 (unsigned long long)store_term(store), units_here);
    else
        snprintf(to, size, "no leader (%s%s); %zu units here keep running, no other is started",
                 uplink_trouble(worker_uplink(parts->worker)),
                 moved_address_trouble(parts->membership, store), units_here);
}

void status_update(struct status *status)
{
    const struct parts *parts = status->parts;
    char line[sizeof status->line];

    if (status->stopping || (local_machine_is_member(parts->machine) && !leader_is_open(parts->leader) &&
                             local_machine_has_store(parts->machine)))
        return;
    describe_status(parts, line, sizeof line);
    /* The line may quote another host, and systemd takes each line of the text for an assignment. */
    utf8_make_plain(line);
    if (streq(line, status->line) && status->ready)
        return;
    strcpy(status->line, line);
    sd_notifyf(0, "%sSTATUS=%s", status->ready ? "" : "READY=1\n", line);
    status->ready = true;
}

void status_stop(struct status *status)
{
    status->stopping = true;
    sd_notify(0, "STOPPING=1\nSTATUS=stopping");
}

void status_postpone_stop(struct status *status)
{
    status->stopping = true;
    sd_notifyf(0,
               "EXTEND_TIMEOUT_USEC=%llu\nSTATUS=stopping when the hosts have connected to the other voters",
               SUCCESSION_WAIT_MS_MAX * 1000ull);
}

bool status_is_ready(const struct status *status)
{
    return status->ready;
}

const char *status_line(const struct status *status)
{
    return status->line;
}

struct status *status_new(const struct parts *parts)
{
    struct status *status = NEW0(struct status);

    status->parts = parts;
    return status;
}

void status_free(struct status *status)
{
    free(status);
}

/* ---- for clients ---- */

static const char *role_word(const struct store *store)
{
    static const char *const words[] = {
        [STORE_IDLE] = "none",
        [STORE_FOLLOWER] = "follower",
        [STORE_CANDIDATE] = "candidate",
        [STORE_LEADER] = "leader",
    };

    return store != NULL ? words[store_role(store)] : "none";
}

uint64_t status_known_version(const struct parts *parts)
{
    const struct uplink *uplink = worker_uplink(parts->worker);
    const struct store *store = leader_store(parts->leader);
    const uint64_t sent = uplink != NULL ? uplink_version(uplink) : 0;
    const uint64_t own = store != NULL ? registry_version(store_registry(store)) : 0;

    return sent > own ? sent : own;
}

json_t *status_config_json(const struct config *config, const char *public_ip)
{
    struct address listen = {0};

    address_parse(config->cluster_listen, &listen, NULL);
    return json_pack("{s:o, s:i, s:i, s:i, s:o, s:o}", "publicIP", http_json_text(public_ip), "clusterPort",
                     listen.port, "firstDynamicPort", (int)config->first_dynamic_port, "lastDynamicPort",
                     (int)config->last_dynamic_port, "dataDir", http_json_text(config->data_dir),
                     "filesDirectory", http_json_text(config->files_directory));
}

char *status_json(const struct parts *parts)
{
    const struct store *store = leader_store(parts->leader);
    const struct registry *registry = store != NULL ? store_registry(store) : NULL;
    char cluster[2 * CLUSTER_ID_SIZE + 1] = "";
    size_t units = 0, machines = 0;
    const struct uplink *uplink = worker_uplink(parts->worker);
    const char *trouble = local_machine_superseded(parts->machine);
    json_t *body;
    char *text;

    if (local_machine_is_member(parts->machine))
        id_to_hex(local_machine_member(parts->machine)->cluster_id, CLUSTER_ID_SIZE, cluster);
    if (registry != NULL) {
        units = registry_unit_count(registry);
        registry_machines(registry, &machines);
    }
    if (trouble == NULL)
        trouble = uplink != NULL ? uplink_trouble(uplink) : "fleetd is starting";
    body =
        json_pack("{s:s,s:i,s:s,s:s,s:s,s:s,s:s,s:I,s:I,s:I,s:I,s:b,s:b,s:s}", "version", PACKAGE_VERSION,
                  "featureLevel", (int)(registry != NULL ? registry_level(registry) : 0), "machineID",
                  local_machine_identity(parts->machine)->machine_id, "hostname",
                  local_machine_identity(parts->machine)->hostname, "cluster", cluster, "role",
                  role_word(store), "leader", store != NULL ? store_leader_address(store) : "", "term",
                  (json_int_t)(store != NULL ? store_term(store) : 0), "applied",
                  (json_int_t)(registry != NULL ? registry_version(registry) : 0), "units", (json_int_t)units,
                  "machines", (json_int_t)machines, "session", worker_is_connected(parts->worker), "systemd",
                  agent_bus_connected(worker_agent(parts->worker)), "trouble", trouble);
    json_object_set_new(body, "retrySince", json_integer((json_int_t)status_known_version(parts)));
    json_object_set_new(body, "config",
                        status_config_json(parts->config, local_machine_identity(parts->machine)->public_ip));
    text = json_dumps(body, JSON_COMPACT | JSON_SORT_KEYS);
    json_decref(body);
    return text;
}
