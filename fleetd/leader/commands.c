/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/leader/commands.h"

#include <string.h>

#include "base/log.h"
#include "fleetd/journal/fatal.h"
#include "fleetd/journal/message_ids.h"
#include "fleetd/leader/state.h"
#include "fleetd/scheduler/events/charges.h"

void leader_log_outcome(enum store_outcome outcome, const struct registry_result *result, const char *reason,
                        void *data)
{
    if (outcome != STORE_APPLIED)
        log_warn("A change of the registry failed: %s", reason);
    else if (result->status < 0)
        log_warn("A change of the registry was refused: %s", result->text);
}

void leader_propose_for_machine(struct leader *leader, const Fleet__Command *command, store_done *done,
                                void *data)
{
    Fleet__Command charged = *command;

    scheduler_charge_events(leader->scheduler, &charged);
    store_propose(leader->store, &charged, done, data);
    strlist_done(&(struct strlist){.items = charged.muted, .count = charged.n_muted});
}

void leader_register(struct leader *leader, const Fleet__RegisterMachine *machine, store_done *done,
                     void *data)
{
    Fleet__Command command = FLEET__COMMAND__INIT;

    command.body_case = FLEET__COMMAND__BODY_REGISTER_MACHINE;
    command.register_machine = (Fleet__RegisterMachine *)machine;
    leader_propose_for_machine(leader, &command, done, data);
}

bool leader_cluster_exists(const struct leader *leader)
{
    static const uint8_t none[CLUSTER_ID_SIZE];

    return memcmp(registry_cluster_id(store_registry(leader->store)), none, sizeof none) != 0;
}

void leader_found_cluster(struct leader *leader)
{
    Fleet__Command command = FLEET__COMMAND__INIT;
    Fleet__CreateCluster create = FLEET__CREATE_CLUSTER__INIT;
    Fleet__Authority authority = FLEET__AUTHORITY__INIT;
    struct pki_blob key = {0};
    struct err err = {0};

    create.cluster_id = (ProtobufCBinaryData){
        .len = CLUSTER_ID_SIZE, .data = (uint8_t *)local_machine_member(leader->machine)->cluster_id};
    create.voters = leader->founding_voters != 0 ? leader->founding_voters : leader->config->voters;
    create.level = config_feature_level(leader->config);
    if (!leader->config->insecure) {
        const struct pki_blob *certificate = &local_machine_credentials(leader->machine)->roots[0];
        int r = credentials_load_authority(local_machine_credentials(leader->machine), &key, &err);

        if (r < 0)
            fatal(err_text(&err, r));
        authority.certificate = (ProtobufCBinaryData){.len = certificate->size, .data = certificate->data};
        authority.private_key = (ProtobufCBinaryData){.len = key.size, .data = key.data};
        create.authority = &authority;
    }
    command.body_case = FLEET__COMMAND__BODY_CREATE_CLUSTER;
    command.create_cluster = &create;
    store_propose(leader->store, &command, leader_log_outcome, leader);
    pki_blob_done(&key);
}

static void on_level_raised(enum store_outcome outcome, const struct registry_result *result,
                            const char *reason, void *data)
{
    struct leader *leader = data;

    leader->level_busy = false; /* If the command has failed, the next tick tries it again. */
    if (outcome != STORE_APPLIED)
        log_warn("The feature level was not raised: %s; retrying", reason);
}

static unsigned lowest_level(const struct registry *registry)
{
    unsigned level = FEATURE_LEVEL;
    size_t count;
    const struct registry_machine *const *machines = registry_machines(registry, &count);

    for (size_t i = 0; i < count; i++)
        level = machines[i]->level < level ? machines[i]->level : level;
    return count > 0 ? level : 0;
}

void leader_raise_level(struct leader *leader)
{
    const struct registry *registry = store_registry(leader->store);
    unsigned level = lowest_level(registry);
    Fleet__SetLevel body = FLEET__SET_LEVEL__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    if (level <= registry_level(registry) || leader->level_busy)
        return;
    log_message(LOG_NOTICE, log_fields(MESSAGE_FEATURE_LEVEL),
                "All machines support feature level %u (fleet %s or newer): the cluster now uses it and "
                "refuses older versions. It adds: %s",
                level, level_row(level)->version, level_row(level)->features);
    body.level = level;
    command.if_term = store_term(leader->store);
    command.body_case = FLEET__COMMAND__BODY_SET_LEVEL;
    command.set_level = &body;
    leader->level_busy = true;
    store_propose(leader->store, &command, on_level_raised, leader);
}
