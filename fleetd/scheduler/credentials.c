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
#include "units/credentials/missing.h"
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
    /* The route table may grow without a check. */
    const size_t bytes_max =
        uses->is_mounted ? CREDENTIALS_MOUNTED_MAX + CREDENTIAL_SIZE_MAX : CREDENTIALS_UNIT_MAX;
    size_t bytes = 0;

    registry_credentials_for(registry, uses, &needed);
    if (needed.count == 0)
        return;
    ret->messages = xcalloc(needed.count, sizeof *ret->messages);
    ret->list = xcalloc(needed.count, sizeof(Fleet__ShareCredential *));
    for (; ret->count < needed.count; ret->count++) {
        const struct registry_credential *credential = needed.items[ret->count];
        const struct registry_credential *withholder =
            registry_credential_withholder(registry, credential, machine_id);
        Fleet__ShareCredential *message = ret->list[ret->count] = &ret->messages[ret->count];

        fleet__share_credential__init(message);
        message->name = credential->name;
        message->state = credential->state;
        if (!registry_credential_is_set(credential))
            continue;
        bytes += credential->size;
        if (withholder != NULL) {
            /* NOT_ALLOWED also revokes the value that the host has. */
            message->state = scope_is_lapsed(scope_state_of(&withholder->only_on, machine_id))
                                 ? FLEET__CREDENTIAL_STATE__CREDENTIAL_STATE_LAPSED
                                 : FLEET__CREDENTIAL_STATE__CREDENTIAL_STATE_NOT_ALLOWED;
        } else if (bytes > bytes_max || /* The share must fit into a frame. */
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

static bool has_value_since(const struct credential_list *list, const struct credential_uses *uses,
                            uint64_t since)
{
    for (size_t i = 0; i < list->count; i++)
        if (list->items[i]->since >= since && credential_uses_have(uses, list->items[i]->name))
            return true;
    return false;
}

bool report_has_lost_value(const struct registry *registry, const struct registry_unit *unit,
                           const struct scheduler_report *report)
{
    const struct credential_uses *uses = &unit->requirements->credentials;
    _cleanup_(credential_list_done) struct credential_list known = {0};

    if (!copy_is_up(report) || report->details->credentials_since == 0)
        return false;
    if (registry_is_lost_version(registry, report->details->credentials_since))
        return true;
    if (!streq(report->hash, unit->content->hash))
        return false;
    registry_credentials_for(registry, uses, &known);
    if (has_value_since(&known, uses, report->details->credentials_since))
        return false;
    registry_list_credentials(registry, &known); /* A pattern may have matched one that is removed now. */
    return !has_value_since(&known, uses, report->details->credentials_since);
}

/* A copy gets all values at once. So if it has the newest one, it has all that were set at that time. */
bool report_misses_restored_value(const struct registry *registry, const struct registry_unit *unit,
                                  const struct scheduler_report *report)
{
    _cleanup_(credential_list_done) struct credential_list needed = {0};
    size_t expected = 0;

    if (!copy_is_up(report) || report->details->credential_count == 0 ||
        !streq(report->hash, unit->content->hash))
        return false;
    registry_credentials_for(registry, &unit->requirements->credentials, &needed);
    for (size_t i = 0; i < needed.count; i++)
        expected +=
            registry_credential_is_set(needed.items[i]) && !report_lacks_value(report, needed.items[i]);
    return report->details->credential_count < expected;
}

bool report_lacks_value(const struct scheduler_report *report, const struct registry_credential *credential)
{
    return registry_credential_is_set(credential) && report != NULL &&
           report->details->credentials_since < credential->since;
}

static bool lacks_value_on(const struct scheduler *scheduler, const struct registry *registry,
                           const char *machine_id, const struct registry_unit *unit,
                           const struct registry_credential *credential)
{
    const struct scheduler_report *report = scheduler_report(scheduler, machine_id, unit->name);

    if (!report_lacks_value(report, credential))
        return registry_credential_is_set(credential) &&
               (report_has_lost_value(registry, unit, report) ||
                report_misses_restored_value(registry, unit, report));
    return copy_is_up(report) || (unit->desired == UNIT_STATE_LOADED &&
                                  scheduler_machine_state(scheduler, machine_id) != MACHINE_READY);
}

bool scheduler_lacks_value(const struct scheduler *scheduler, const struct registry *registry,
                           const struct registry_unit *unit, const struct registry_credential *credential)
{
    const struct registry_machine *const *machines;
    size_t count;

    for (const struct registry_copy *copy = registry_first_previous(unit); copy != NULL;
         copy = registry_next_copy(copy))
        if (scheduler_machine_state(scheduler, copy->machine_id) != MACHINE_LOST &&
            lacks_value_on(scheduler, registry, copy->machine_id, unit, credential))
            return true;
    if (!unit->requirements->global)
        return unit->target[0] != '\0' && lacks_value_on(scheduler, registry, unit->target, unit, credential);
    machines = registry_machines(registry, &count);
    for (size_t i = 0; i < count; i++)
        if (lacks_value_on(scheduler, registry, machines[i]->id, unit, credential))
            return true;
    return false;
}

char *credentials_missing_for(const struct registry *registry, const struct requirements *requirements)
{
    _cleanup_(credential_list_done) struct credential_list needed = {0};

    registry_credentials_for(registry, &requirements->credentials, &needed);
    for (size_t i = 0; i < needed.count; i++)
        if (!registry_credential_is_set(needed.items[i]))
            return credential_missing_text(needed.items[i]->name,
                                           (enum credential_state)needed.items[i]->state);
    return NULL;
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
