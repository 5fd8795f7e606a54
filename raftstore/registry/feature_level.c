/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "raftstore/registry/feature_level.h"

#include <assert.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "protocol/limits.h"
#include "raftstore/registry/clients.h"
#include "raftstore/registry/move/moves.h"
#include "units/credentials/uses.h"
#include "units/file.h"
#include "units/name.h"

/* A host that does not tell its level has level 0. */
static const struct feature_level levels[] = {
    [0] = {"2.0.0", ""},
    [1] = {"2.1.0", "cluster settings other than voters (fleetctl set); promote, demote and leave; keeping "
                    "removed machines from rejoining"},
    [2] = {"2.2.0", "replicating the data only to promoted machines if host_role is below admin; unit file "
                    "lines longer than 2047 bytes"},
    [3] = {"2.3.0", "replicated templates (Replicas=)"},
    [4] = {"2.4.0", "rolling updates (fleetctl apply, rollback) and revision history"},
    [5] = {"2.5.0", "labels, resource reservations, spreading, external schedulers, and rollout deadlines "
                    "that survive a leader change"},
    [6] = {"2.6.0", "one-off jobs (RunOnce=), unit expiry (ExpireSec=), timers that keep their last run "
                    "when they move, and service discovery (Announce=, Needs=)"},
    [7] = {"2.7.0", "client certificates for external schedulers (client-cert --role scheduler)"},
    [8] = {"2.8.0", "a revision for each running copy, waiting for jobs (Needs=NAME.service), run --pipe, "
                    "and updates that restart nothing or let a run finish"},
    [9] = {"2.9.0",
           "events, files (%Y/), credentials, ExecPrepare=, Sticky=, DynamicPort= and health checks"},
    [10] = {"2.10.0", "containers (Quadlet files) and rolling reboots"},
    [11] = {"2.11.0", "private ports; credentials and image digests that are bound to the keys of machines; "
                      "data by volume; instances of timers"},
    [12] = {"3.0.0", "names of applications; aliases in Needs=; exec and port-forward; moves that copy data; "
                     "Publish= and MaySetCredential="},
    [13] = {"3.1.0", "--only-on for a prefix of credentials; keeping the events of units apart from those of "
                     "users; mirrors; move --allow-setuid; an apply that tries again; add-ons and the rules "
                     "of Publish=; notices, MayNotify= and "
                     "MayRead=; ReleasedBy=, the role releaser "
                     "and SharedState=; paths in Sticky=; "
                     "exec --user and --env, import, ServiceAlias= and FleetVariables="},
    [14] = {"3.2.0",
            "rollouts that wait for announced ports; the probe of published URLs; revisions of "
            "activated units that wait for jobs; switchovers; the return of a failed move; move --kept; "
            "RestrictServices=, PrivatePorts= and private_ports=all; ReplicatedState=; RebootDelaySec=; "
            "ViewerPort= and MayRead=metrics; built images; files of more than 1 GiB"},
    [15] = {"3.3.0",
            "rollouts that judge published URLs, the record of releases, the rollback of an application; "
            "Compose services that get a schedule or replicas; the next machine after a failed move; "
            "AllPorts= and WaitsFor=; Publish=tcp://; "
            "placement by devices; the record of a restore, and clean --dry-run; RollbackWithState="},
};

_Static_assert(ARRAY_SIZE(levels) == FEATURE_LEVEL + 1, "each level has its row");

const struct feature_level *level_row(unsigned level)
{
    assert(level <= FEATURE_LEVEL);
    return &levels[level];
}

static unsigned level_of_notes(const Fleet__NoteEvents *notes)
{
    for (size_t i = 0; i < notes->n_events; i++)
        if (notes->events[i]->began_wall_ms != 0 || notes->events[i]->duration_ms != 0)
            return FEATURE_LEVEL_LEASE_STOPS;
    return FEATURE_LEVEL_EVENTS;
}

/* Older versions ignore these fields, so their registries would differ. */
static unsigned level_of_change(const Fleet__MachineChange *change)
{
    if (change->shuts_down)
        return FEATURE_LEVEL_RETURNS;
    if (change->drain_wait_ms > 0)
        return FEATURE_LEVEL_JOBS;
    if (change->unlisted)
        return FEATURE_LEVEL_UNLISTED;
    if (change->trusted)
        return FEATURE_LEVEL_TRUST;
    return change->vote != FLEET__VOTE_WISH__VOTE_WISH_UNCHANGED ||
           change->leaving != FLEET__LEAVING__LEAVING_UNCHANGED;
}

static unsigned level_of_move(const Fleet__ChangeMove *move)
{
    if (move->kind == MOVE_RESTORE)
        return FEATURE_LEVEL_RESTORES;
    if (move->kind == MOVE_SWITCHOVER || move->kind == MOVE_REVERT || move->n_trial > 0 || move->ends_trial ||
        move->digest != 0 || move->undoes != 0 || move->is_newer || move->remark[0] != '\0' ||
        move->outage_tag != 0)
        return FEATURE_LEVEL_RETURNS;
    if (move->kind != MOVE_PLAIN || move_phase_is_of_mirror(move->phase))
        return FEATURE_LEVEL_MIRRORS;
    return move->allows_setuid ? FEATURE_LEVEL_ALLOW_SETUID : FEATURE_LEVEL_MOVES;
}

static unsigned level_of_changes(const Fleet__ChangeMachines *command)
{
    unsigned level = 0;

    for (size_t i = 0; i < command->n_changes; i++) {
        const unsigned needed = level_of_change(command->changes[i]);

        level = needed > level ? needed : level;
    }
    return level;
}

static unsigned level_of_unit(const Fleet__UnitChange *change)
{
    if (change->begins_point)
        return FEATURE_LEVEL_POINTS;
    if (change->has_reach)
        return FEATURE_LEVEL_REACH;
    if (change->defers)
        return FEATURE_LEVEL_DEFERRED_REVISIONS;
    if (change->has_replication)
        return FEATURE_LEVEL_REPLICATION;
    if (change->has_releases)
        return FEATURE_LEVEL_RELEASES;
    if (change->retries_rollout || change->n_retried > 0)
        return FEATURE_LEVEL_RETRIES;
    if (change->legacy != 0)
        return FEATURE_LEVEL_LEGACY;
    if (change->directory[0] != '\0')
        return FEATURE_LEVEL_APPLICATION_NAMES;
    if (change->has_names)
        return FEATURE_LEVEL_NAMES;
    if (change->n_resolutions > 0)
        return FEATURE_LEVEL_RESOLUTIONS;
    if (change->is_quadlet || change->digest[0] != '\0')
        return FEATURE_LEVEL_CONTAINERS;
    if (change->is_application)
        return FEATURE_LEVEL_APPLICATIONS;
    if (change->keep_run)
        return FEATURE_LEVEL_KEEP_RUNS;
    if (change->needs_jobs || change->keeps_result)
        return FEATURE_LEVEL_NEEDED_JOBS;
    if (change->runs || change->if_generation != 0)
        return FEATURE_LEVEL_JOBS;
    if (change->places)
        return FEATURE_LEVEL_PLACEMENT;
    if (change->roll || change->set != 0)
        return FEATURE_LEVEL_ROLLOUTS;
    if (change->scale || change->file_replicas > 0 ||
        (change->desired > FLEET__DESIRED_STATE__DESIRED_INACTIVE && unit_name_is_template(change->name)))
        return FEATURE_LEVEL_REPLICAS;
    /* An older version cannot read the requirements of a unit with longer lines. As the leader, it would
     * place the unit anywhere. */
    return unit_file_has_long_line((const char *)change->text.data, change->text.len) ? FEATURE_LEVEL_LINES
                                                                                      : 0;
}

static unsigned level_of_units(const Fleet__ChangeUnits *command)
{
    unsigned level = command->user[0] != '\0' || command->message[0] != '\0' ? FEATURE_LEVEL_ROLLOUTS : 0;

    if (command->release != NULL)
        level = FEATURE_LEVEL_RELEASE_RECORD;
    for (size_t i = 0; i < command->n_changes; i++) {
        const unsigned needed = level_of_unit(command->changes[i]);

        level = needed > level ? needed : level;
    }
    return level;
}

static unsigned level_of_rollouts(const Fleet__ChangeRollouts *command)
{
    if (command->release != NULL)
        return FEATURE_LEVEL_RELEASE_RECORD;
    for (size_t i = 0; i < command->n_changes; i++)
        if (command->changes[i]->url_stage != 0 || command->changes[i]->n_sites > 0)
            return FEATURE_LEVEL_URL_VERDICTS;
    for (size_t i = 0; i < command->n_changes; i++)
        if (command->changes[i]->for_ports || command->changes[i]->n_closed > 0)
            return FEATURE_LEVEL_SERVING;
    for (size_t i = 0; i < command->n_changes; i++)
        if (command->changes[i]->for_needs)
            return FEATURE_LEVEL_NEEDED_JOBS;
    for (size_t i = 0; i < command->n_changes; i++)
        if (command->changes[i]->n_kept > 0)
            return FEATURE_LEVEL_COPIES;
    for (size_t i = 0; i < command->n_changes; i++)
        if (command->changes[i]->step == FLEET__ROLLOUT_STEP__ROLLOUT_STEP_NOTE ||
            command->changes[i]->n_failed > 0)
            return FEATURE_LEVEL_NOTES;
    return FEATURE_LEVEL_ROLLOUTS;
}

static unsigned level_of_schedule(const Fleet__Schedule *command)
{
    for (size_t i = 0; i < command->n_placements; i++)
        if (command->placements[i]->arriving)
            return FEATURE_LEVEL_ARRIVALS;
    for (size_t i = 0; i < command->n_placements; i++)
        if (command->placements[i]->kept != NULL || command->placements[i]->falls_back ||
            command->placements[i]->excused)
            return FEATURE_LEVEL_COPIES;
    for (size_t i = 0; i < command->n_placements; i++)
        if (command->placements[i]->interrupts || command->placements[i]->again)
            return FEATURE_LEVEL_JOBS;
    return 0;
}

unsigned level_of_switch(enum setting_id id)
{
    switch (id) {
    case SETTING_STICKY_STATE: return FEATURE_LEVEL_APPLICATIONS;
    case SETTING_PRIVATE_PORTS: return FEATURE_LEVEL_PRIVATE_PORTS;
    default: return 0;
    }
}

static unsigned level_of_settings(const Fleet__ChangeSettings *command)
{
    unsigned level = command->n_changes > 0 ? 1 : 0;
    enum setting_id id;

    for (size_t i = 0; i < command->n_changes; i++) {
        if (!settings_find(command->changes[i]->name, &id))
            continue;
        if (id == SETTING_PRIVATE_PORTS && streq(command->changes[i]->value, "all"))
            return FEATURE_LEVEL_RESTRICTIONS;
        if (level_of_switch(id) > level)
            level = level_of_switch(id);
    }
    return level;
}

/* The switch has no default, so the compiler demands a case for each new command. */
unsigned level_of_command(const Fleet__Command *command)
{
    if (command->n_muted > 0)
        return FEATURE_LEVEL_EVENT_ORIGINS;
    switch (command->body_case) {
    case FLEET__COMMAND__BODY_CREATE_CLUSTER:
    case FLEET__COMMAND__BODY_REGISTER_MACHINE:
    case FLEET__COMMAND__BODY_REMOVE_MACHINE:
    case FLEET__COMMAND__BODY_CHANGE_METADATA:
    case FLEET__COMMAND__BODY_SET_LEASE:
    case FLEET__COMMAND__BODY_SET_LEVEL: return 0;
    case FLEET__COMMAND__BODY_CHANGE_UNITS:
        return command->change_units->adds_replicas ? FEATURE_LEVEL_LARGE
                                                    : level_of_units(command->change_units);
    case FLEET__COMMAND__BODY_CHANGE_MACHINES: return level_of_changes(command->change_machines);
    case FLEET__COMMAND__BODY_CHANGE_SETTINGS: return level_of_settings(command->change_settings);
    case FLEET__COMMAND__BODY_ROTATE_AUTHORITY:
    case FLEET__COMMAND__BODY_ADD_JOIN_TOKEN:
    case FLEET__COMMAND__BODY_REVOKE_JOIN_TOKEN:
    case FLEET__COMMAND__BODY_REVOKE_CLIENT: return 1;
    case FLEET__COMMAND__BODY_ADD_CLIENT:
        if (command->add_client->role == CLIENT_ROLE_RELEASER)
            return FEATURE_LEVEL_RELEASES;
        return command->add_client->role == CLIENT_ROLE_SCHEDULER ? FEATURE_LEVEL_SCHEDULER_ROLE : 1;
    case FLEET__COMMAND__BODY_SCHEDULE: return level_of_schedule(command->schedule);
    case FLEET__COMMAND__BODY_RECORD_RUNS:
        for (size_t i = 0; i < command->record_runs->n_served; i++)
            if (command->record_runs->served[i]->status != 0)
                return FEATURE_LEVEL_URL_VERDICTS;
        if (command->record_runs->n_served > 0)
            return FEATURE_LEVEL_SERVING;
        if (command->record_runs->n_ports > 0)
            return FEATURE_LEVEL_COPY_PORTS;
        return command->record_runs->n_starts > 0 ? FEATURE_LEVEL_NEEDED_JOBS : FEATURE_LEVEL_JOBS;
    case FLEET__COMMAND__BODY_ASSIGN_ADDRESSES: return FEATURE_LEVEL_JOBS;
    case FLEET__COMMAND__BODY_STORE_FILES: return FEATURE_LEVEL_APPLICATIONS;
    case FLEET__COMMAND__BODY_CHANGE_ROLLOUTS: return level_of_rollouts(command->change_rollouts);
    case FLEET__COMMAND__BODY_SET_CREDENTIAL:
        return credential_is_pattern(command->set_credential->name) ? FEATURE_LEVEL_PREFIX_SCOPES
                                                                    : FEATURE_LEVEL_APPLICATIONS;
    case FLEET__COMMAND__BODY_REMOVE_CREDENTIAL:
    case FLEET__COMMAND__BODY_COMPACT_LOG: return FEATURE_LEVEL_APPLICATIONS;
    case FLEET__COMMAND__BODY_NOTICE: return FEATURE_LEVEL_NOTICES;
    case FLEET__COMMAND__BODY_NOTE_EVENTS: return level_of_notes(command->note_events);
    case FLEET__COMMAND__BODY_CHANGE_HOMES:
        return command->change_homes->n_lost_uses > 0 ? FEATURE_LEVEL_DOUBTED_HOMES
                                                      : FEATURE_LEVEL_APPLICATIONS;
    case FLEET__COMMAND__BODY_CHANGE_MOVE: return level_of_move(command->change_move);
    case FLEET__COMMAND__BODY_CHANGE_POINT: return FEATURE_LEVEL_POINTS;
    case FLEET__COMMAND__BODY_CHANGE_REBOOTS:
        return command->change_reboots->action == FLEET__REBOOT_ACTION__REBOOT_ACTION_CANCEL &&
                       command->change_reboots->n_steps > 0
                   ? FEATURE_LEVEL_RECALL_REBOOT
                   : FEATURE_LEVEL_REBOOTS;
    case FLEET__COMMAND__BODY_PIN_IMAGES:
        return command->pin_images->n_resolutions > 0 ? FEATURE_LEVEL_RESOLUTIONS : FEATURE_LEVEL_CONTAINERS;
    case FLEET__COMMAND__BODY__NOT_SET:
    case _FLEET__COMMAND__BODY__CASE_IS_INT_SIZE: break;
    }
    return 0; /* The registry refuses an unknown command. */
}

/* What makes a change of units need this level; NULL: only the level's row can say. See level_of_unit(). */
static const char *feature_of_units(unsigned level)
{
    switch (level) {
    case FEATURE_LEVEL_LINES:
        return "a unit file with a line of more than 2047 bytes (a backslash at a space continues it on the "
               "next line)";
    case FEATURE_LEVEL_REPLICAS: return "a template with replicas";
    case FEATURE_LEVEL_ROLLOUTS: return "a rollout (fleetctl apply)";
    case FEATURE_LEVEL_PLACEMENT: return "a unit file with labels, reservations, spread or another scheduler";
    case FEATURE_LEVEL_JOBS:
        return "a job (fleetctl run, RunOnce=), a unit that expires (ExpireSec=) or service discovery "
               "(Announce=, Needs=)";
    case FEATURE_LEVEL_CONTAINERS: return "a container or pod (a Quadlet file)";
    default: return NULL;
    }
}

char *level_refusal(const Fleet__Command *command)
{
    static const char hint[] = "fleetctl list-machines says which do not";
    const unsigned level = level_of_command(command);
    const char *feature = NULL;

    if (command->body_case == FLEET__COMMAND__BODY_CHANGE_UNITS)
        feature = feature_of_units(level);
    else if (level == FEATURE_LEVEL_SCHEDULER_ROLE)
        feature = "the role scheduler";
    if (feature != NULL)
        return xasprintf("%s waits until all hosts of the cluster run fleet %s or newer (%s)", feature,
                         levels[level].version, hint);
    return xasprintf("this waits until all hosts of the cluster run fleet %s or newer (%s), which adds: %s",
                     levels[level].version, hint, levels[level].features);
}

unsigned level_units_max(unsigned level)
{
    return level >= FEATURE_LEVEL_MORE_UNITS ? UNITS_MAX : 50000;
}
