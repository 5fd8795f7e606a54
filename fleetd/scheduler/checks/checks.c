/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/checks/checks.h"

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/scheduler/checks/rows.h"
#include "raftstore/registry/replicas.h"
#include "units/name.h"

#define SKIP   CHECK_SKIP
#define WARN   CHECK_WARN
#define REFUSE CHECK_REFUSE
#define FORCE  CHECK_FORCE
#define UNFIT  CHECK_UNFIT

/* A new file is refused where it would stop, double or lose something. PUT has no place for warnings, and no
 * user reads those of an automatic rollback, so both skip what others only warn of. A stored unit is checked
 * only for what other units (WARN) or the cluster (UNFIT) can bring about, unless another problem says it: a
 * unit that no machine fits is unplaced, and one without its credential has credential-missing. Every other
 * SKIP has its reason above its row. */
/* clang-format off */
static const struct check checks[] = {
    /* name              each                    all                     POST    PUT     rollback automatic stored */
    {"open-move",        check_open_move,        NULL,                  {REFUSE, REFUSE, REFUSE, REFUSE, SKIP}},
    {"open-point",       check_open_point,       NULL,                  {REFUSE, REFUSE, REFUSE, REFUSE, SKIP}},
    /* A rollback makes no restore point, which would displace the one that it may need. */
    {"restore-point",    NULL,                   check_restore_point,   {FORCE,  REFUSE, SKIP,   SKIP,   SKIP}},
    {"point-reach",      NULL,                   check_point_reach,     {WARN,   SKIP,   SKIP,   SKIP,   SKIP}},
    /* These four compare a revision with what has happened since, and a new file has no past.
     * "absent-data" includes "moved-data". */
    {"migrated-data",    check_migrated_data,    NULL,                  {SKIP,   SKIP,   FORCE,  REFUSE, SKIP}},
    {"moved-data",       check_moved_data,       NULL,                  {SKIP,   SKIP,   REFUSE, SKIP,   SKIP}},
    {"absent-data",      check_absent_data,      NULL,                  {SKIP,   SKIP,   WARN,   REFUSE, SKIP}},
    {"stays-sticky",     check_stays_sticky,     NULL,                  {SKIP,   SKIP,   WARN,   SKIP,   SKIP}},
    /* For a new Compose file, fleetctl has these two. An automatic rollback must end a broken revision. */
    {"other-data",       check_other_data,       NULL,                  {SKIP,   SKIP,   FORCE,  SKIP,   SKIP}},
    {"lost-additions",   check_lost_additions,   NULL,                  {SKIP,   SKIP,   WARN,   SKIP,   SKIP}},
    /* A new Compose file brings all units of the other form. */
    {"other-form",       check_other_form,       NULL,                  {SKIP,   SKIP,   REFUSE, REFUSE, SKIP}},
    {"sticky-order",     check_sticky_order,     NULL,                  {REFUSE, REFUSE, REFUSE, REFUSE, UNFIT}},
    /* A rollback that is refused would leave a broken revision running, and mirror-behind tells the rest. */
    {"mirror",           check_mirror,           NULL,                  {REFUSE, REFUSE, WARN,   SKIP,   UNFIT}},
    {"global-template",  check_global_template,  NULL,                  {REFUSE, REFUSE, REFUSE, REFUSE, SKIP}},
    /* These two, "instances", "needs" and "schedule" find mistakes in a file that stop no running unit. */
    {"spare-machine",    check_spare_machine,    NULL,                  {REFUSE, SKIP,   WARN,   SKIP,   UNFIT}},
    {"replication",      check_replication,      NULL,                  {FORCE,  SKIP,   WARN,   SKIP,   UNFIT}},
    {"machines",         check_machines,         NULL,                  {REFUSE, REFUSE, REFUSE, REFUSE, SKIP}},
    {"instances",        NULL,                   check_instances,       {REFUSE, SKIP,   WARN,   SKIP,   SKIP}},
    {"machine-of-cycle", check_machine_of_cycle, NULL,                  {REFUSE, REFUSE, REFUSE, REFUSE, WARN}},
    {"lost-data",        check_lost_data,        NULL,                  {REFUSE, REFUSE, REFUSE, REFUSE, SKIP}},
    {"needs",            check_needs,            NULL,                  {REFUSE, REFUSE, WARN,   SKIP,   UNFIT}},
    {"needs-cycle",      check_needs_cycle,      NULL,                  {REFUSE, REFUSE, REFUSE, REFUSE, WARN}},
    {"url-network",      check_url_network,      NULL,                  {REFUSE, REFUSE, REFUSE, REFUSE, UNFIT}},
    {"urls",             NULL,                   check_urls,            {REFUSE, REFUSE, REFUSE, REFUSE, SKIP}},
    {"proxy-rules",      NULL,                   check_proxy_rules,     {REFUSE, REFUSE, REFUSE, REFUSE, SKIP}},
    /* A host on which both meet lacks the port, and its proxy reports that. */
    {"entry-ports",      NULL,                   check_entry_ports,     {REFUSE, REFUSE, WARN,   SKIP,   SKIP}},
    /* Without its passwords, a site stays closed. */
    {"passwords",        check_passwords,        NULL,                  {REFUSE, REFUSE, WARN,   SKIP,   UNFIT}},
    /* The reason of an automatic rollback names them. */
    {"lost-guards",      check_lost_guards,      NULL,                  {WARN,   SKIP,   WARN,   SKIP,   SKIP}},
    /* A rollback is meant to go back. */
    {"addon-version",    check_addon_version,    NULL,                  {FORCE,  FORCE,  SKIP,   SKIP,   SKIP}},
    /* Only "apply" of a directory takes units over. */
    {"takeover",         check_takeover,         NULL,                  {FORCE,  SKIP,   SKIP,   SKIP,   SKIP}},
    /* Only "apply" knows that an application is a copy. */
    {"copy-urls",        check_copy_urls,        NULL,                  {FORCE,  SKIP,   SKIP,   SKIP,   SKIP}},
    {"copy-secrets",     NULL,                   check_copy_secrets,    {WARN,   SKIP,   SKIP,   SKIP,   SKIP}},
    {"guarded-services", check_guarded_services, NULL,                  {FORCE,  FORCE,  FORCE,  FORCE,  WARN}},
    {"shared-data",      check_shared_data,      NULL,                  {FORCE,  FORCE,  FORCE,  FORCE,  WARN}},
    {"other-services",   check_other_services,   NULL,                  {WARN,   SKIP,   WARN,   SKIP,   SKIP}},
    {"foreign-names",    check_foreign_names,    NULL,                  {WARN,   SKIP,   WARN,   SKIP,   SKIP}},
    {"left-data",        check_left_data,        NULL,                  {WARN,   SKIP,   WARN,   SKIP,   SKIP}},
    {"shared-networks",  check_shared_networks,  NULL,                  {WARN,   SKIP,   WARN,   SKIP,   SKIP}},
    {"same-credential",  check_same_credential,  NULL,                  {WARN,   SKIP,   WARN,   SKIP,   SKIP}},
    {"ties",             NULL,                   check_ties,            {WARN,   SKIP,   WARN,   SKIP,   SKIP}},
    {"schedule",         check_schedule,         NULL,                  {REFUSE, SKIP,   WARN,   SKIP,   SKIP}},
    {"in-place",         check_in_place,         NULL,                  {WARN,   SKIP,   WARN,   SKIP,   SKIP}},
    /* A rollback is planned without its reservations, so it works in a full cluster. See "overfills". */
    {"capacity",         NULL,                   check_capacity,        {REFUSE, REFUSE, REFUSE, REFUSE, SKIP}},
    {"shared-port",      check_shared_port,      NULL,                  {WARN,   SKIP,   WARN,   SKIP,   SKIP}},
    {"global-ports",     NULL,                   check_global_ports,    {WARN,   SKIP,   WARN,   SKIP,   SKIP}},
    {"overfills",        NULL,                   check_overfills,       {WARN,   SKIP,   WARN,   SKIP,   SKIP}},
    {"foreign-data",     check_foreign_data,     NULL,                  {WARN,   SKIP,   WARN,   SKIP,   SKIP}},
    /* Only this way asks the hosts. */
    {"found-data",       NULL,                   check_found_data,      {WARN,   SKIP,   SKIP,   SKIP,   SKIP}},
    {"second-writers",   NULL,                   check_second_writers,  {WARN,   SKIP,   WARN,   SKIP,   SKIP}},
    {"renamed-data",     check_renamed_data,     NULL,                  {WARN,   SKIP,   WARN,   SKIP,   SKIP}},
    {"container-names",  NULL,                   check_container_names, {WARN,   SKIP,   WARN,   SKIP,   SKIP}},
    /* Clients of the first fleet may store a unit before its credentials. The unit then waits for them. */
    {"credentials",      NULL,                   check_credentials,     {REFUSE, SKIP,   REFUSE, REFUSE, SKIP}},
    /* Only POST can wait for the machines' responses. */
    {"programs",         NULL,                   check_programs,        {FORCE,  SKIP,   SKIP,   SKIP,   SKIP}},
    {"free-ports",       NULL,                   check_free_ports,      {FORCE,  SKIP,   SKIP,   SKIP,   SKIP}},
    {"missing-needs",    NULL,                   check_missing_needs,   {WARN,   SKIP,   WARN,   SKIP,   SKIP}},
    /* These advise the author of a file, who has seen the advice for an earlier revision. */
    {"service-network",  check_service_network,  NULL,                  {WARN,   SKIP,   SKIP,   SKIP,   SKIP}},
    {"older-proxy",      check_older_proxy,      NULL,                  {WARN,   SKIP,   SKIP,   SKIP,   SKIP}},
    {"mirror-advice",    check_mirror_advice,    NULL,                  {WARN,   SKIP,   SKIP,   SKIP,   SKIP}},
    {"tcp-advice",       check_tcp_advice,       NULL,                  {WARN,   SKIP,   SKIP,   SKIP,   SKIP}},
    {"moving-port",      check_moving_port,      NULL,                  {WARN,   SKIP,   SKIP,   SKIP,   SKIP}},
    {"state-advice",     check_state_advice,     NULL,                  {WARN,   SKIP,   SKIP,   SKIP,   SKIP}},
    {"loose-data",       check_loose_data,       NULL,                  {WARN,   SKIP,   SKIP,   SKIP,   SKIP}},
};
/* clang-format on */

const struct check *check_row(size_t index)
{
    return index < ARRAY_SIZE(checks) ? &checks[index] : NULL;
}

static bool can_force_rollback(const struct unit_changes *changes)
{
    return changes->way == WAY_ROLLBACK && registry_level(changes->registry) >= FEATURE_LEVEL_RELEASE_RECORD;
}

/* Turns a check's result into its verdict. The reason of a paused rollout need not name the unit. */
static int judge(const struct unit_changes *changes, const struct check *check, struct unit_change *culprit,
                 int r, const struct err *why, struct err *err)
{
    const enum check_verdict verdict = check->verdicts[changes->way];
    const char *advice = "";

    if (r >= 0)
        return 0;
    if (verdict == CHECK_FORCE && can_force_rollback(changes))
        advice = "; to allow it, use --force";
    else if (verdict == CHECK_FORCE)
        advice = "; to allow it, use fleetctl apply --force";
    if (verdict == CHECK_WARN || (verdict == CHECK_FORCE && changes->is_forced)) {
        change_warn(culprit ?: changes->items, "%s", why->text);
        return 0;
    }
    if (culprit == NULL || changes->way == WAY_AUTOMATIC)
        return err_set(err, r, "%s%s", why->text, advice);
    return err_set(err, r, "unit %s: %s%s", culprit->name, why->text, advice);
}

static int run(struct unit_changes *changes, const struct check *check, struct err *err)
{
    struct unit_change *culprit = NULL;
    struct err why = {0};
    int r = 0;

    if (check->all != NULL) {
        r = check->all(changes, &culprit, &why);
        return judge(changes, check, culprit, r, &why, err);
    }
    CHANGES_FOREACH (change, changes)
        if (r == 0 && change->requirements != NULL)
            r = judge(changes, check, change, check->each(changes, change, &why), &why, err);
    return r;
}

int changes_check(struct unit_changes *changes, struct err *err)
{
    int r = 0;

    CHANGES_FOREACH (change, changes)
        strlist_done(&change->warnings);
    for (size_t i = 0; i < ARRAY_SIZE(checks) && r == 0; i++)
        if (checks[i].verdicts[changes->way] != CHECK_SKIP && checks[i].verdicts[changes->way] != CHECK_UNFIT)
            r = run(changes, &checks[i], err);
    return r;
}

/* A template stands for its replicas. */
unsigned check_fit_inputs(const struct registry *registry, const struct registry_unit *unit)
{
    const struct requirements *r = registry_wanted_requirements(unit);
    unsigned inputs = 0;

    if (registry_history_owner(registry, unit) != unit || registry_wanted_state(unit) == UNIT_STATE_INACTIVE)
        return 0;
    if (r->mirror.interval_ms > 0 || r->mirror.max_loss_ms > 0)
        inputs |= FIT_MACHINES | FIT_SETTINGS;
    if (unit_name_is_template(unit->name) && (r->update.start_first || r->state.is_replicated))
        inputs |= FIT_MACHINES;
    if (r->update.start_first && r->state.follows_setting)
        inputs |= FIT_SETTINGS;
    if (r->publish.count > 0 || (r->quadlet != NULL && r->service.known.count + r->service.aliases.count > 0))
        inputs |= FIT_SETTINGS;
    if (r->publish.guard_count > 0)
        inputs |= FIT_CREDENTIALS;
    return inputs;
}

int check_fit(const struct registry *registry, const struct scheduler *scheduler,
              const struct registry_unit *unit, struct err *err)
{
    _cleanup_(changes_done) struct unit_changes changes = {0};
    int r = 0;

    if (check_fit_inputs(registry, unit) == 0)
        return 0;
    changes_init(&changes, WAY_STORED, registry, scheduler, 1);
    changes_add_stored(&changes, unit);
    for (size_t i = 0; i < ARRAY_SIZE(checks) && r == 0; i++)
        if (checks[i].verdicts[WAY_STORED] == CHECK_UNFIT)
            r = checks[i].each(&changes, changes.items, err);
    return r;
}
