/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/prepare/command.h"

#include <stdlib.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/agent/prepare/helper_unit.h"

struct command_state {
    struct helper *helper; /* NULL: the commands have succeeded. */
};

static bool applies(const struct revision *revision)
{
    return revision->requirements->prepare.commands.count > 0;
}

static void on_change(void *data)
{
    prepare_wake(data);
}

static bool keeps_user(const struct local_unit *unit, const struct unit_file *written)
{
    _cleanup_(unit_file_freep) struct unit_file *present = NULL;

    return unit == NULL || unit->file_hash[0] == '\0' ||
           unit_file_parse(unit->file_text, unit->file_text_size, &present, NULL) < 0 ||
           helper_unit_keeps_user(present, written);
}

static int start_commands(struct preparation *p, struct command_state **ret, struct err *err)
{
    _cleanup_(freep) char *name = prepare_helper_name(HELPER_PREPARE, p->name), *text = NULL, *service = NULL;
    _cleanup_(unit_file_freep) struct unit_file *written = NULL;
    int r = prepare_render(p, &text, err);

    if (r >= 0)
        r = unit_file_parse(text, strlen(text), &written, err);
    if (r < 0)
        return r;
    service = helper_unit_for_commands(p->name, written, p->assignment.environment,
                                       keeps_user(agent_find(p->agent, p->name), written));
    free(text);
    /* Only the helper of the same revision is adopted. */
    text = xasprintf("# revision=%s\n%s", p->revision.hash, service);
    *ret = NEW0(struct command_state);
    (*ret)->helper = helper_start(p->agent, name, text, &p->tokens, on_change, p);
    return 0;
}

static enum prepare_result prepare(struct preparation *p, void **data)
{
    const struct local_unit *unit = agent_find(p->agent, p->name);
    struct command_state *state = *data;
    struct err err = {0};

    if (state == NULL) {
        int r;

        if (unit != NULL &&
            (streq(unit->file_hash, p->revision.hash) || streq(unit->hash, p->revision.hash)) &&
            unit->desired != AGENT_DESIRED_ABSENT)
            return PREPARE_DONE;
        r = start_commands(p, &state, &err);
        if (r < 0)
            return prepare_fail(p, "%s", err_text(&err, r));
        *data = state;
    }
    if (state->helper != NULL && state->helper->state == HELPER_UP)
        helper_stop(p->agent, TAKE_PTR(state->helper));
    if (state->helper == NULL)
        return PREPARE_DONE;
    if (state->helper->state == HELPER_FAILED)
        return prepare_fail(p, "ExecPrepare= failed: %s", state->helper->failure);
    return prepare_wait(p, "running ExecPrepare=");
}

static void release(struct preparation *p, void *data)
{
    struct command_state *state = data;

    if (state->helper != NULL)
        helper_stop(p->agent, state->helper);
    free(state);
}

const struct prepare_step prepare_command_step = {
    .name = "command", .applies = applies, .prepare = prepare, .release = release};
