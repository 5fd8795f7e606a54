/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "units/options.h"

#include <assert.h>
#include <limits.h>
#include <string.h>

#include "base/alloc.h"
#include "base/times.h"
#include "units/quadlet/release.h"
#include "units/text.h"

/* ---- parsers of the options that have no file of their own ---- */

static const char *set_machine_id(struct requirements *r, enum xfleet_option option, const char *value)
{
    if (r->has_machine_id && r->machine_id_option <= option)
        return NULL;
    free(r->machine_id);
    r->machine_id = xstrdup(value);
    r->has_machine_id = true;
    r->machine_id_option = option;
    return NULL;
}

static const char *parse_machine_id(struct requirements *r, const char *value)
{
    return set_machine_id(r, XFLEET_MACHINE_ID, value);
}

static const char *parse_condition_id(struct requirements *r, const char *value)
{
    return set_machine_id(r, XFLEET_CONDITION_MACHINE_ID, value);
}

static const char *parse_condition_boot_id(struct requirements *r, const char *value)
{
    return set_machine_id(r, XFLEET_CONDITION_MACHINE_BOOT_ID, value);
}

static const char *parse_machine_of(struct requirements *r, const char *value)
{
    strlist_add(&r->machine_of, value);
    return NULL;
}

struct requirements_metadata *xfleet_metadata(struct requirements *r, const char *key, size_t key_size)
{
    for (size_t i = 0; i < r->metadata_count; i++)
        if (strncmp(r->metadata[i].key, key, key_size) == 0 && r->metadata[i].key[key_size] == '\0')
            return &r->metadata[i];
    GROW(r->metadata, r->metadata_capacity, r->metadata_count + 1);
    r->metadata[r->metadata_count] = (struct requirements_metadata){.key = xstrndup(key, key_size)};
    return &r->metadata[r->metadata_count++];
}

static const char *parse_metadata(struct requirements *r, const char *value)
{
    struct requirements_metadata *m;
    struct metadata_term term;
    struct strlist *list;

    if (!xfleet_read_metadata(value, &term))
        return NULL;
    m = xfleet_metadata(r, value, term.key_size);
    list = term.relation == METADATA_IS        ? &m->values
           : term.relation == METADATA_MATCHES ? &m->patterns
                                               : &m->excluded;
    if (!strlist_has(list, term.value))
        strlist_add(list, term.value);
    if (term.relation != METADATA_IS && r->era < REQUIREMENTS_PLACEMENT)
        r->era = REQUIREMENTS_PLACEMENT;
    return NULL;
}

static const char *parse_conflicts(struct requirements *r, const char *value)
{
    strlist_add(&r->conflicts, value);
    return NULL;
}

static const char *parse_replaces(struct requirements *r, const char *value)
{
    strlist_add(&r->replaces, value);
    return NULL;
}

static const char *parse_global(struct requirements *r, const char *value)
{
    r->global = xfleet_is_true(value);
    return NULL;
}

static const char *parse_failure_burst(struct requirements *r, const char *value)
{
    r->has_failure_limit = true;
    if (!text_number(value, value + strlen(value), FAILURE_BURST_MAX, &r->failure_burst))
        return "expected a number from 0 to " TEXT_OF_VALUE(FAILURE_BURST_MAX);
    return NULL;
}

static const char *parse_failure_interval(struct requirements *r, const char *value)
{
    uint64_t ms = 0;
    const bool valid = duration_parse(value, &ms, NULL) == 0 && ms > 0 && ms <= FAILURE_INTERVAL_MAX_MS;

    r->failure_interval_ms = ms;
    return valid ? NULL : "expected a time span above 0, up to one day";
}

static const char *parse_on_disconnect(struct requirements *r, const char *value)
{
    const bool stop = streq(value, "stop");

    r->stop_ms = stop ? REQUIREMENTS_STOP_DEFAULT_MS : 0;
    return stop || streq(value, "keep") || value[0] == '\0' ? NULL : "expected keep or stop";
}

static const char *parse_reboot_delay(struct requirements *r, const char *value)
{
    r->reboot_delay_ms = 0;
    if (value[0] != '\0' && duration_parse(value, &r->reboot_delay_ms, NULL) < 0)
        return "expected a time span";
    return NULL;
}

static const char *parse_override_host_unit(struct requirements *r, const char *value)
{
    r->override_host_unit = xfleet_is_true(value);
    return NULL;
}

static const char *parse_replicas(struct requirements *r, const char *value)
{
    unsigned n;

    if (!text_number(value, value + strlen(value), REPLICAS_MAX, &n))
        return "expected a number from 0 to " TEXT_OF_VALUE(REPLICAS_MAX);
    r->has_replicas = true;
    r->replicas = n;
    return NULL;
}

static const char *parse_may_set(struct requirements *r, const char *value)
{
    return credential_uses_add_settable(&r->credentials, value);
}

static const char *parse_mount_credentials(struct requirements *r, const char *value)
{
    r->credentials.is_mounted = xfleet_is_true(value);
    return r->credentials.is_mounted || xfleet_is_false(value) ? NULL : "expected yes or no";
}

/* ---- options that a rollout checks again ---- */

static bool has_new_item(const struct strlist *before, const struct strlist *after)
{
    for (size_t i = 0; i < after->count; i++)
        if (!strlist_has(before, after->items[i]))
            return true;
    return false;
}

static bool has_new_conflicts(const struct requirements *before, const struct requirements *after)
{
    return has_new_item(&before->conflicts, &after->conflicts);
}

static bool has_new_gather_by(const struct requirements *before, const struct requirements *after)
{
    return has_new_item(&before->placement.gather_by, &after->placement.gather_by);
}

static bool is_implied(const struct placement_rules *rules, const struct max_per *limit)
{
    for (size_t i = 0; i < rules->limit_count; i++)
        if (streq(rules->limits[i].key, limit->key) && rules->limits[i].count <= limit->count)
            return true;
    return false;
}

static bool has_lower_max_per(const struct requirements *before, const struct requirements *after)
{
    for (size_t i = 0; i < after->placement.limit_count; i++)
        if (!is_implied(&before->placement, &after->placement.limits[i]))
            return true;
    return false;
}

/* ---- the table ---- */

#define FIRST     REQUIREMENTS_FIRST
#define PLACEMENT REQUIREMENTS_PLACEMENT
#define JOBS      REQUIREMENTS_JOBS

/* clang-format off */
static const struct xfleet_row rows[XFLEET_OPTION_COUNT] = {
    [XFLEET_MACHINE_ID] =
        {"MachineID", NULL, XFLEET_QUOTED, parse_machine_id, .era = FIRST, .restricts = true, .names_machine = true},
    [XFLEET_CONDITION_MACHINE_ID] =
        {"X-ConditionMachineID", NULL, XFLEET_QUOTED, parse_condition_id, .era = FIRST, .restricts = true,
         .names_machine = true},
    [XFLEET_CONDITION_MACHINE_BOOT_ID] =
        {"X-ConditionMachineBootID", NULL, XFLEET_QUOTED, parse_condition_boot_id, .era = FIRST, .restricts = true,
         .names_machine = true},
    [XFLEET_MACHINE_OF] =
        {"MachineOf", "X-ConditionMachineOf", XFLEET_QUOTED, parse_machine_of, .era = FIRST, .restricts = true,
         .is_list = true, .names_units = true},
    [XFLEET_METADATA] =
        {"MachineMetadata", "X-ConditionMachineMetadata", XFLEET_QUOTED, parse_metadata, .era = FIRST,
         .restricts = true, .is_list = true},
    [XFLEET_CONFLICTS] =
        {"Conflicts", "X-Conflicts", XFLEET_PATTERNS, parse_conflicts, .era = FIRST, .restricts = true,
         .is_stricter = has_new_conflicts, .is_list = true, .names_units = true},
    [XFLEET_REPLACES] =
        {"Replaces", NULL, XFLEET_QUOTED, parse_replaces, .era = FIRST, .restricts = true, .is_list = true,
         .names_units = true},
    [XFLEET_GLOBAL] =
        {"Global", NULL, XFLEET_QUOTED, parse_global, .era = FIRST},
    [XFLEET_FAILURE_BURST] =
        {"FailureLimitBurst", NULL, XFLEET_QUOTED, parse_failure_burst, .era = FIRST},
    [XFLEET_FAILURE_INTERVAL] =
        {"FailureLimitIntervalSec", NULL, XFLEET_QUOTED, parse_failure_interval, .era = FIRST},
    [XFLEET_ON_DISCONNECT] =
        {"OnDisconnect", NULL, XFLEET_QUOTED, parse_on_disconnect, .era = FIRST},
    [XFLEET_OVERRIDE_HOST_UNIT] =
        {"OverrideHostUnit", NULL, XFLEET_VERBATIM, parse_override_host_unit, .era = FIRST},
    [XFLEET_REPLICAS] =
        {"Replicas", NULL, XFLEET_VERBATIM, parse_replicas, .era = FIRST},
    [XFLEET_UPDATE_PARALLEL] =
        {"UpdateParallel", NULL, XFLEET_LINE, update_parse_parallel, .era = FIRST},
    [XFLEET_UPDATE_ORDER] =
        {"UpdateOrder", NULL, XFLEET_LINE, update_parse_order, .era = FIRST},
    [XFLEET_UPDATE_WATCH] =
        {"UpdateWatchSec", NULL, XFLEET_LINE, update_parse_watch, .era = FIRST},
    [XFLEET_UPDATE_ON_FAILURE] =
        {"UpdateOnFailure", NULL, XFLEET_LINE, update_parse_on_failure, .era = FIRST},
    [XFLEET_UPDATE_FAILS_ON] =
        {"UpdateFailsOn", NULL, XFLEET_LINE, update_parse_fails_on, .era = FIRST},
    [XFLEET_UPDATE_CANARY] =
        {"UpdateCanary", NULL, XFLEET_LINE, update_parse_canary, .era = FIRST},
    [XFLEET_LABELS] =
        {"Labels", NULL, XFLEET_WORDS, placement_parse_label, .era = PLACEMENT, .is_list = true},
    [XFLEET_MAX_PER] =
        {"MaxPer", NULL, XFLEET_WORDS, placement_parse_max_per, .era = PLACEMENT, .restricts = true,
         .is_stricter = has_lower_max_per, .is_list = true, .for_instances = true},
    [XFLEET_SPREAD_BY] =
        {"SpreadBy", NULL, XFLEET_WORDS, placement_parse_spread_by, .era = PLACEMENT, .is_list = true,
         .for_instances = true},
    [XFLEET_GATHER_BY] =
        {"GatherBy", NULL, XFLEET_WORDS, placement_parse_gather_by, .era = PLACEMENT, .restricts = true,
         .is_stricter = has_new_gather_by, .is_list = true, .for_instances = true},
    [XFLEET_PREFER] =
        {"Prefer", NULL, XFLEET_WORDS, placement_parse_prefer, .era = PLACEMENT, .is_list = true},
    [XFLEET_SCHEDULER] =
        {"Scheduler", NULL, XFLEET_ONE_WORD, placement_parse_scheduler, .era = PLACEMENT},
    [XFLEET_RESERVE_MEMORY] =
        {"ReserveMemory", NULL, XFLEET_LINE, reservation_parse_memory, .era = PLACEMENT, .restricts = true},
    [XFLEET_RESERVE_CPU] =
        {"ReserveCPU", NULL, XFLEET_LINE, reservation_parse_cpu, .era = PLACEMENT, .restricts = true},
    [XFLEET_RUN_ONCE] =
        {"RunOnce", NULL, XFLEET_LINE, job_parse_run_once, .era = JOBS},
    [XFLEET_EXPIRE] =
        {"ExpireSec", NULL, XFLEET_LINE, job_parse_expire, .era = JOBS},
    [XFLEET_REMOVE_AFTER] =
        {"RemoveAfterSec", NULL, XFLEET_LINE, job_parse_remove_after, .era = JOBS},
    [XFLEET_HEALTH_CHECK] =
        {"HealthCheck", NULL, XFLEET_LINE, health_parse_url, .era = REQUIREMENTS_APPLICATIONS},
    [XFLEET_EXEC_HEALTH_CHECK] =
        {"ExecHealthCheck", NULL, XFLEET_LINE, health_parse_command, .era = REQUIREMENTS_APPLICATIONS},
    [XFLEET_HEALTH_INTERVAL] =
        {"HealthIntervalSec", NULL, XFLEET_LINE, health_parse_interval, .era = REQUIREMENTS_APPLICATIONS},
    [XFLEET_HEALTH_TIMEOUT] =
        {"HealthTimeoutSec", NULL, XFLEET_LINE, health_parse_timeout, .era = REQUIREMENTS_APPLICATIONS},
    [XFLEET_HEALTH_RETRIES] =
        {"HealthRetries", NULL, XFLEET_LINE, health_parse_retries, .era = REQUIREMENTS_APPLICATIONS},
    [XFLEET_STICKY] =
        {"Sticky", NULL, XFLEET_LINE, state_parse_sticky, .era = REQUIREMENTS_APPLICATIONS},
    [XFLEET_ANNOUNCE] =
        {"Announce", NULL, XFLEET_INSTANCE_WORDS, service_parse_announce, .era = JOBS, .is_list = true,
         .restricts = true},
    [XFLEET_NEEDS] =
        {"Needs", NULL, XFLEET_INSTANCE_WORDS, service_parse_need, .era = JOBS, .is_list = true, .names_units = true},
    [XFLEET_EXEC_PREPARE] =
        {"ExecPrepare", NULL, XFLEET_LINE, prepare_parse_command, .era = REQUIREMENTS_APPLICATIONS, .is_list = true},
    [XFLEET_PREPARE_TIMEOUT] =
        {"PrepareTimeoutSec", NULL, XFLEET_LINE, prepare_parse_timeout, .era = REQUIREMENTS_APPLICATIONS},
    [XFLEET_DYNAMIC_PORT] =
        {"DynamicPort", NULL, XFLEET_LINE, service_parse_dynamic, .era = REQUIREMENTS_APPLICATIONS, .restricts = true},
    [XFLEET_ADD_ON] =
        {"AddOn", NULL, XFLEET_LINE, addon_parse, .era = REQUIREMENTS_RELEASES},
    [XFLEET_REQUIRES_PROGRAM] =
        {"RequiresProgram", NULL, XFLEET_LINE, addon_parse_program, .era = REQUIREMENTS_RELEASES, .is_list = true},
    /* These two and UpdateFailsOn= have no era, so that older copies of examples/publish work during an upgrade. */
    [XFLEET_MOUNT_CREDENTIALS] =
        {"MountCredentials", NULL, XFLEET_LINE, parse_mount_credentials, .era = FIRST},
    [XFLEET_PROXY_RULES] =
        {"ProxyRules", NULL, XFLEET_LINE, publish_parse_proxy_rules, .era = FIRST, .is_list = true},
    [XFLEET_PUBLISH_ALLOW] =
        {"PublishAllow", NULL, XFLEET_LINE, publish_parse_allow, .era = REQUIREMENTS_RELEASES, .is_list = true},
    [XFLEET_PUBLISH_PASSWORD] =
        {"PublishPassword", NULL, XFLEET_LINE, publish_parse_password, .era = REQUIREMENTS_RELEASES, .is_list = true},
    [XFLEET_PUBLISH_REDIRECT] =
        {"PublishRedirect", NULL, XFLEET_LINE, publish_parse_redirect, .era = REQUIREMENTS_RELEASES, .is_list = true},
    [XFLEET_SERVICE_ALIAS] =
        {"ServiceAlias", NULL, XFLEET_WORDS, service_parse_alias, .era = REQUIREMENTS_RELEASES, .is_list = true},
    [XFLEET_FLEET_VARIABLES] =
        {"FleetVariables", NULL, XFLEET_LINE, service_parse_variables, .era = REQUIREMENTS_RELEASES},
    /* It needs no feature level: to older versions, all ports are optional. */
    [XFLEET_OPTIONAL_PORTS] =
        {"OptionalPorts", NULL, XFLEET_INSTANCE_WORDS, service_parse_optional, .era = FIRST, .is_list = true},
    /* It needs no feature level: older versions choose among all instances, which works, too. */
    [XFLEET_PREFER_LOCAL_INSTANCE] =
        {"PreferLocalInstance", NULL, XFLEET_LINE, service_parse_prefer_local, .era = FIRST},
    [XFLEET_PUBLISH] =
        {"Publish", NULL, XFLEET_LINE, publish_parse, .era = REQUIREMENTS_NAMES, .is_list = true},
    [XFLEET_MAY_SET_CREDENTIAL] =
        {"MaySetCredential", NULL, XFLEET_INSTANCE_WORDS, parse_may_set, .era = REQUIREMENTS_NAMES, .is_list = true},
    [XFLEET_MAY_NOTIFY] =
        {"MayNotify", NULL, XFLEET_WORDS, grants_parse_notify, .era = REQUIREMENTS_RELEASES, .is_list = true},
    [XFLEET_MAY_READ] =
        {"MayRead", NULL, XFLEET_WORDS, grants_parse_read, .era = REQUIREMENTS_RELEASES, .is_list = true},
    [XFLEET_MAY_CLAIM] =
        {"MayClaim", NULL, XFLEET_WORDS, grants_parse_claim, .era = REQUIREMENTS_RELEASES, .is_list = true},
    [XFLEET_MIRROR_INTERVAL] =
        {"MirrorIntervalSec", NULL, XFLEET_LINE, mirror_parse_interval, .era = REQUIREMENTS_RELEASES},
    [XFLEET_FAILOVER_MAX_LOSS] =
        {"FailoverMaxLossSec", NULL, XFLEET_LINE, mirror_parse_max_loss, .era = REQUIREMENTS_RELEASES},
    [XFLEET_FAILOVER_DELAY] =
        {"FailoverDelaySec", NULL, XFLEET_LINE, mirror_parse_delay, .era = REQUIREMENTS_RELEASES},
    [XFLEET_SHARED_STATE] =
        {"SharedState", NULL, XFLEET_LINE, state_parse_shared, .era = REQUIREMENTS_RELEASES},
    [XFLEET_REPLICATED_STATE] =
        {"ReplicatedState", NULL, XFLEET_LINE, state_parse_replicated, .era = REQUIREMENTS_REPLICATION},
    [XFLEET_SERVES_SITES] =
        {"ServesSites", NULL, XFLEET_LINE, publish_parse_serves_sites, .era = REQUIREMENTS_FIRST},
    [XFLEET_RESTRICT_SERVICES] =
        {"RestrictServices", NULL, XFLEET_LINE, service_parse_restrict, .era = REQUIREMENTS_REPLICATION},
    [XFLEET_PRIVATE_PORTS] =
        {"PrivatePorts", NULL, XFLEET_LINE, service_parse_privacy, .era = REQUIREMENTS_REPLICATION},
    [XFLEET_REBOOT_DELAY] =
        {"RebootDelaySec", NULL, XFLEET_LINE, parse_reboot_delay, .era = REQUIREMENTS_REPLICATION},
    [XFLEET_VIEWER_PORT] =
        {"ViewerPort", NULL, XFLEET_LINE, service_parse_viewer_port, .era = REQUIREMENTS_REPLICATION},
    [XFLEET_ALL_PORTS] =
        {"AllPorts", NULL, XFLEET_LINE, service_parse_all_ports, .era = REQUIREMENTS_REACH},
    [XFLEET_WAITS_FOR] =
        {"WaitsFor", NULL, XFLEET_INSTANCE_WORDS, service_parse_wait, .era = REQUIREMENTS_REACH, .is_list = true},
    [XFLEET_ROLLBACK_WITH_STATE] =
        {"RollbackWithState", NULL, XFLEET_LINE, point_parse_wanted, .era = REQUIREMENTS_REACH},
    [XFLEET_ROLLBACK_EXCLUDE] =
        {"RollbackExclude", NULL, XFLEET_LINE, point_parse_excluded, .era = REQUIREMENTS_REACH, .is_list = true},
    [XFLEET_RELEASED_BY] =
        {"ReleasedBy", NULL, XFLEET_LINE, release_parse_clients, .era = REQUIREMENTS_RELEASES, .is_list = true},
};
/* clang-format on */

const struct xfleet_row *xfleet_row(enum xfleet_option option)
{
    assert(option < XFLEET_OPTION_COUNT && rows[option].name != NULL);
    return &rows[option];
}

bool xfleet_find(const char *name, enum xfleet_option *ret)
{
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
        if (streq(rows[i].name, name) || (rows[i].old_name != NULL && streq(rows[i].old_name, name))) {
            *ret = (enum xfleet_option)i;
            return true;
        }
    return false;
}

const char *xfleet_resembles(const char *name)
{
    /* Names that other programs use for an option, and names that differ from ours by more than a
     * misspelling. */
    static const struct {
        const char *name, *option;
    } others[] = {
        {"Metadata", "MachineMetadata"},
        {"Constraint", "MachineMetadata"},
        {"Constraints", "MachineMetadata"},
        {"Machine", "MachineID"},
        {"Host", "MachineID"},
        {"Hostname", "MachineID"},
        {"Node", "MachineID"},
        {"Conflict", "Conflicts"},
        {"Mode", "Global"},
    };
    const char *best = NULL;
    unsigned least = UINT_MAX;

    for (size_t i = 0; i < ARRAY_SIZE(others); i++)
        if (str_distance(name, others[i].name) == 0)
            return others[i].option;
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        if (str_is_nearer(name, rows[i].name, &least))
            best = rows[i].name;
        if (rows[i].old_name != NULL && str_is_nearer(name, rows[i].old_name, &least))
            best = rows[i].old_name;
    }
    return best;
}
