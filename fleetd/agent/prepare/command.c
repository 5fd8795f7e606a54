/* SPDX-License-Identifier: Apache-2.0 */
/* The step for ExecPrepare=. The commands run once on each machine for each revision and each new value of
 * its credentials, in a helper. */
#include <config.h>

#include "fleetd/agent/prepare/steps.h"

#include <stdlib.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/agent/credentials/grant.h"
#include "fleetd/agent/prepare/helper_unit.h"
#include "fleetd/agent/prepare/settings.h"
#include "units/exec_line.h"
#include "units/legacy.h"
#include "units/prepare/protection.h"

/* Commands with and without "+" need different services, so they run in groups. */
struct command_state {
    struct helper *helper; /* Of the present group; NULL: none runs. */
    size_t next;           /* The index of the first command of the next group. */
    bool is_leased;        /* The helper has a drop-in. */
    bool is_confined;      /* The present group runs in a sandbox. */
    uint64_t values;       /* The newest_value() with which the commands run. */
};

static bool applies(const struct preparation *p)
{
    return p->requirements->prepare.commands.count > 0;
}

/* Commands that run beside a copy with data get the lease of that copy, whose stop time the leader knows. */
static int bind_to_lease(const struct preparation *p, struct command_state *state, const char *helper,
                         struct err *err)
{
    const struct local_unit *unit = agent_find(p->agent, p->name);
    const struct state_rules *data = &p->requirements->state;
    const char *directory = p->agent->dropin_directory;

    if (directory == NULL)
        return 0;
    state->is_leased = unit != NULL && unit->dropin.stop_ms > 0 && agent_lease_applies(unit) &&
                       data->written.count + data->opened.count > 0 && agent_lease_holds(p->agent);
    if (state->is_leased)
        return agent_dropin_write(
            directory, helper,
            &(struct agent_dropin){.token = unit->dropin.token, .stop_ms = unit->dropin.stop_ms}, err);
    return agent_dropin_read(directory, helper).stop_ms > 0 ? agent_dropin_remove(directory, helper, err) : 0;
}

static enum prepare_result start_group(struct preparation *p, struct command_state *state)
{
    _cleanup_(freep) char *name = prepare_helper_name(HELPER_PREPARE, p->name), *text = NULL, *service = NULL;
    _cleanup_(unit_settings_done) struct unit_settings settings = {0};
    _cleanup_(strlist_done) struct strlist commands = {0};
    struct err err = {0};
    const bool is_legacy = p->assignment->legacy & LEGACY_PREPARE;
    const enum prepare_result result =
        is_legacy ? settings_get_own(p, &settings) : settings_get(p, &settings);

    if (result != PREPARE_DONE)
        return result;
    helper_unit_find_commands(settings.file, state->next, &commands);
    if (commands.count == 0)
        return prepare_fail(p, "its ExecPrepare= is missing in the written unit");
    if (bind_to_lease(p, state, name, &err) < 0)
        return prepare_fail(p, "%s", err.text);
    service = helper_unit_for_commands(
        p->name, settings.file, &commands, p->assignment->environment,
        settings.present == NULL || helper_unit_keeps_user(settings.present, settings.file), is_legacy);
    /* Only the helper of the same revision and group is adopted. */
    text = xasprintf("%s# revision=%s command=%zu\n%s", settings.masks ?: "", p->assignment->hash,
                     state->next, service);
    state->helper = helper_start(p->agent, name, text, &p->tokens, prepare_wake, p);
    state->next += commands.count;
    state->is_confined =
        !is_legacy && !exec_line_is_privileged(commands.items[0]) && prepare_is_confined(settings.file);
    return prepare_wait(p, "running ExecPrepare=");
}

static void release(struct preparation *p, void *data)
{
    struct command_state *state = data;

    if (state->helper != NULL)
        helper_stop(p->agent, state->helper);
    if (state->is_leased) {
        _cleanup_(freep) char *name = prepare_helper_name(HELPER_PREPARE, p->name);

        (void)agent_dropin_remove(p->agent->dropin_directory, name, &(struct err){0});
    }
    free(state);
}

static uint64_t newest_value(const struct strlist *tokens)
{
    _cleanup_(strlist_done) struct strlist granted = {0};

    written_unit_select(tokens, GRANT_STEP ":", &granted);
    return grant_newest(&granted);
}

/* A unit that is only loaded gets a new value at once, because systemd can start it at any time. */
static bool have_run(const struct preparation *p, uint64_t values)
{
    const struct local_unit *unit = agent_find(p->agent, p->name);

    if (unit == NULL || unit->desired == AGENT_DESIRED_ABSENT)
        return false;
    if (!revision_has_hash(unit->written, p->assignment->hash))
        return streq(unit->hash, p->assignment->hash);
    return !assignment_launches(p->assignment) || p->is_carried_out ||
           newest_value(&unit->written->tokens) == values;
}

static enum prepare_result prepare(struct preparation *p, void **data)
{
    const uint64_t values = newest_value(&p->tokens);
    struct command_state *state = *data;

    if (state != NULL && state->values != values) {
        release(p, state);
        *data = state = NULL;
    }
    if (state == NULL) {
        if (have_run(p, values))
            return PREPARE_DONE;
        *data = state = NEW0(struct command_state);
        state->values = values;
    }
    if (state->helper != NULL && state->helper->state == HELPER_UP)
        helper_stop(p->agent, TAKE_PTR(state->helper));
    if (state->helper == NULL)
        return state->next < p->requirements->prepare.commands.count ? start_group(p, state) : PREPARE_DONE;
    if (state->helper->state == HELPER_FAILED && str_has_prefix(state->helper->failure, GRANT_FAILED_STATUS))
        return prepare_fail(p, "ExecPrepare= failed, because " GRANT_FAILURE ": %s", state->helper->failure);
    if (state->helper->state == HELPER_FAILED)
        return prepare_fail(p, "ExecPrepare= failed%s: %s",
                            state->is_confined ? " in the unit's sandbox (a + before the command lifts it)"
                                               : "",
                            state->helper->failure);
    return prepare_wait(p, "running ExecPrepare=");
}

const struct prepare_step prepare_command_step = {
    .name = "command", .applies = applies, .prepare = prepare, .release = release};
