/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/credentials.h"

#include <stdlib.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/scheduler/copy_state.h"
#include "fleetd/scheduler/scheduler.h"
#include "raftstore/registry/contents.h"
#include "raftstore/registry/credentials.h"
#include "units/name.h"

static bool is_recorded(const struct registry_unit *unit, const char *machine_id, const char *name)
{
    const struct registry_copy *copy = registry_copy_on(unit, machine_id);

    if ((unit->requirements->global || streq(unit->target, machine_id)) &&
        credential_uses_have(&unit->requirements->credentials, name))
        return true;
    return copy != NULL && copy->content != NULL &&
           credential_uses_have(&registry_requirements(unit, copy->content)->credentials, name);
}

/* 'unit' NULL: all of 'uses' are the machine's. */
static void fill(const struct registry *registry, const char *machine_id, const struct registry_unit *unit,
                 const struct credential_uses *uses, struct share_credentials *ret)
{
    _cleanup_(credential_list_done) struct credential_list needed = {0};
    size_t bytes = 0;

    registry_credentials_for(registry, uses, &needed);
    if (needed.count == 0)
        return;
    ret->messages = xcalloc(needed.count, sizeof *ret->messages);
    ret->list = xcalloc(needed.count, sizeof(Fleet__ShareCredential *));
    for (; ret->count < needed.count; ret->count++) {
        const struct registry_credential *credential = needed.items[ret->count];
        Fleet__ShareCredential *message = ret->list[ret->count] = &ret->messages[ret->count];

        fleet__share_credential__init(message);
        message->name = credential->name;
        message->state = credential->state;
        if (!registry_credential_is_set(credential))
            continue;
        bytes += credential->size;
        if (!registry_credential_allows(credential, machine_id)) {
            /* NOT_ALLOWED also revokes the value that the host has. */
            message->state = scope_is_lapsed(scope_state_of(&credential->only_on, machine_id))
                                 ? FLEET__CREDENTIAL_STATE__CREDENTIAL_STATE_LAPSED
                                 : FLEET__CREDENTIAL_STATE__CREDENTIAL_STATE_NOT_ALLOWED;
        } else if (bytes > CREDENTIALS_UNIT_MAX || /* The share must fit into a frame. */
                   (unit != NULL && !is_recorded(unit, machine_id, credential->name))) {
            message->state = FLEET__CREDENTIAL_STATE__CREDENTIAL_STATE_WITHHELD;
        } else {
            message->value = (ProtobufCBinaryData){.len = credential->size, .data = credential->value};
            message->since = credential->since;
        }
    }
}

void share_credentials_of_unit(const struct registry *registry, const char *machine_id,
                               const struct registry_unit *unit, const struct requirements *sent,
                               struct share_credentials *ret)
{
    fill(registry, machine_id, unit, &sent->credentials, ret);
}

void share_credentials_to_prepare(const struct registry *registry, const char *machine_id,
                                  const struct registry_unit *unit, const struct requirements *ahead,
                                  struct share_credentials *ret)
{
    fill(registry, machine_id, ahead->prepare.commands.count > 0 ? NULL : unit, &ahead->credentials, ret);
}

void share_credentials_of_template(const struct registry *registry, const char *machine_id,
                                   const struct registry_unit *template, struct share_credentials *ret)
{
    fill(registry, machine_id, NULL, &template->requirements->credentials, ret);
}

void share_credentials_done(struct share_credentials *credentials)
{
    free(credentials->messages);
    free(credentials->list);
    *credentials = (struct share_credentials){0};
}

/* ---- units with an older value ---- */

bool report_lacks_value(const struct scheduler_report *report, const struct registry_credential *credential)
{
    return registry_credential_is_set(credential) && copy_is_up(report) &&
           report->credentials_since < credential->since;
}

bool scheduler_lacks_value(const struct scheduler *scheduler, const struct registry *registry,
                           const struct registry_unit *unit, const struct registry_credential *credential)
{
    const struct registry_machine *const *machines;
    size_t count;

    if (!unit->requirements->global)
        return unit->target[0] != '\0' &&
               report_lacks_value(scheduler_report(scheduler, unit->target, unit->name), credential);
    machines = registry_machines(registry, &count);
    for (size_t i = 0; i < count; i++)
        if (report_lacks_value(scheduler_report(scheduler, machines[i]->id, unit->name), credential))
            return true;
    return false;
}

bool scheduler_revision_restarts(const struct scheduler *scheduler, const struct registry *registry,
                                 const struct registry_unit *unit, const char *text, size_t size)
{
    _cleanup_(credential_list_done) struct credential_list needed = {0};

    registry_credentials_for(registry, &unit->requirements->credentials, &needed);
    for (size_t i = 0; i < needed.count && unit_name_restarts(unit->name); i++)
        if (scheduler_lacks_value(scheduler, registry, unit, needed.items[i]))
            return true;
    return registry_needs_restart(registry, unit, text, size);
}
