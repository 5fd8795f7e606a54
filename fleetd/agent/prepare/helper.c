/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/prepare/helper.h"

#include <stdlib.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/agent/prepare/helper_io.h"
#include "fleetd/agent/systemd/call.h"

/* The helper that has the name at present. */
static struct helper *find(const struct agent *agent, const char *name)
{
    struct helper *helper;

    DL_FOREACH (agent->helpers.all, helper)
        if (streq(helper->name, name))
            break;
    return helper;
}

static struct helper *find_caller(const struct systemd_call *call)
{
    struct helper *helper;

    DL_SEARCH_SCALAR(call->agent->helpers.all, helper, call, call->tag);
    return helper;
}

static void mark_changed(struct agent *agent)
{
    agent->helpers.changed = true;
    agent_wake(agent);
}

static void set_state(struct agent *agent, struct helper *helper, enum helper_state state)
{
    helper->state = state;
    helper->call = 0;
    helper->job_id = 0;
    mark_changed(agent);
    if (state == HELPER_UP || state == HELPER_FAILED || state == HELPER_STOPPED)
        helper->on_change(helper->data);
}

static struct helper *helper_new(struct agent *agent, const char *name, const char *text,
                                 const struct strlist *tokens)
{
    struct helper *helper = NEW0(struct helper);

    helper->name = xstrdup(name);
    helper->text = xstrdup(text);
    strlist_copy(&helper->tokens, tokens);
    DL_APPEND(agent->helpers.all, helper);
    return helper;
}

static void helper_free(struct agent *agent, struct helper *helper)
{
    DL_DELETE(agent->helpers.all, helper);
    agent->prepare.collect_due = agent->prepare.collect_due || helper->tokens.count > 0;
    mark_changed(agent);
    strlist_done(&helper->tokens);
    free(helper->name);
    free(helper->text);
    free(helper->failure);
    free(helper);
}

/* ---- failures ---- */

/* 'why' counts if the journal has nothing to say. */
static void fail(struct agent *agent, struct helper *helper, const char *why)
{
    free(helper->failure);
    helper->failure = xstrdup(why);
    helper->end_us = uv_hrtime() / 1000;
    set_state(agent, helper, HELPER_EXPLAINING);
}

static void on_explained(const char *name, const char *text, void *data)
{
    struct agent *agent = data;
    struct helper *helper = find(agent, name);

    agent->helpers.reads_journal = false;
    if (agent->closing) {
        agent_part_closed(agent);
        return;
    }
    mark_changed(agent);
    if (helper == NULL || helper->state != HELPER_EXPLAINING)
        return;
    if (text[0] != '\0') {
        free(helper->failure);
        helper->failure = xstrdup(text);
    }
    set_state(agent, helper, HELPER_FAILED);
}

/* ---- start and stop ---- */

static void on_stopped(struct agent *agent, struct helper *helper)
{
    helper_file_remove(agent->links, helper->name);
    helper->begin_us = 0;
    if (helper->on_change != NULL)
        set_state(agent, helper, HELPER_STOPPED);
    else
        helper_free(agent, helper);
}

static void on_job(struct systemd_call *call, sd_bus_message *m, const sd_bus_error *error)
{
    struct helper *helper = find_caller(call);
    const char *path;

    if (helper == NULL)
        return;
    if (error == NULL && sd_bus_message_read(m, "o", &path) >= 0)
        helper->job_id = systemd_job_id(path);
    else if (helper->state == HELPER_STOPPING) /* systemd has unloaded it already. */
        on_stopped(call->agent, helper);
    else
        fail(call->agent, helper, error != NULL ? systemd_error_text(error) : "systemd did not start it");
}

static void send_job(struct agent *agent, struct helper *helper, const char *method)
{
    helper->call = ++agent->helpers.call_count;
    systemd_send_tagged(agent, systemd_new_job(agent, method, helper->name), on_job, NULL, helper->call);
}

static void begin(struct agent *agent, struct helper *helper)
{
    struct err err = {0};
    int r;

    helper->begin_us = uv_hrtime() / 1000;
    r = agent->links != NULL
            ? helper_file_write(agent->links, helper->name, helper->text, &helper->tokens, &err)
            : err_set(&err, -ENOENT, "systemd's runtime directory is unknown: set XDG_RUNTIME_DIR");
    if (r >= 0) {
        set_state(agent, helper, HELPER_STARTING);
        return;
    }
    helper->begin_us = 0;
    helper->failure = xstrdup(err_text(&err, r));
    set_state(agent, helper, HELPER_FAILED);
}

void helpers_step(struct agent *agent)
{
    struct helper *helper, *next;

    if (!agent->helpers.changed)
        return;
    agent->helpers.changed = false;
    DL_FOREACH_SAFE (agent->helpers.all, helper, next) {
        if (systemd_calls_full(agent)) {
            agent->helpers.changed = true; /* The end of a call wakes the agent. */
            return;
        }
        if (helper->state == HELPER_QUEUED && find(agent, helper->name) == helper)
            begin(agent, helper);
        if ((helper->state == HELPER_STARTING || helper->state == HELPER_STOPPING) && helper->call == 0)
            send_job(agent, helper, helper->state == HELPER_STARTING ? "StartUnit" : "StopUnit");
        if (helper->state == HELPER_EXPLAINING && !agent->helpers.reads_journal) {
            agent->helpers.reads_journal = true;
            helper_read_failure(agent->loop, helper->name, helper->begin_us, helper->end_us, on_explained,
                                agent);
        }
    }
}

struct helper *helper_start(struct agent *agent, const char *name, const char *text,
                            const struct strlist *tokens, void (*on_change)(void *data), void *data)
{
    struct helper *left = find(agent, name), *helper;

    if (left != NULL && left->state == HELPER_LEFTOVER && streq(left->text, text)) {
        helper = left;
        set_state(agent, helper, HELPER_STARTING); /* systemd joins a second start to the first one. */
    } else {
        if (left != NULL && left->state == HELPER_LEFTOVER)
            helper_stop(agent, left);
        helper = helper_new(agent, name, text, tokens);
    }
    helper->on_change = on_change;
    helper->data = data;
    mark_changed(agent);
    return helper;
}

void helper_end(struct agent *agent, struct helper *helper)
{
    set_state(agent, helper, helper->begin_us == 0 ? HELPER_STOPPED : HELPER_STOPPING);
}

void helper_stop(struct agent *agent, struct helper *helper)
{
    helper->on_change = NULL;
    if (helper->begin_us == 0) /* It has no file. */
        helper_free(agent, helper);
    else
        set_state(agent, helper, HELPER_STOPPING);
}

/* ---- events of systemd ---- */

void helpers_job_removed(struct agent *agent, const char *name, uint32_t id, const char *result)
{
    struct helper *helper = find(agent, name);
    _cleanup_(freep) char *why = NULL;

    if (helper == NULL || helper->job_id == 0 || helper->job_id != id)
        return;
    if (helper->state == HELPER_STOPPING) {
        on_stopped(agent, helper);
    } else if (streq(result, "done")) {
        set_state(agent, helper, HELPER_UP);
    } else {
        why = xasprintf("the start of %s ended with the result '%s'", name, result);
        fail(agent, helper, why);
    }
}

void helpers_note_state(struct agent *agent, const char *name, const char *active_state)
{
    struct helper *helper = find(agent, name);

    if (helper != NULL && helper->state == HELPER_UP && !streq(active_state, "active") &&
        !str_has_prefix(active_state, "re")) /* Reloading or refreshing. */
        fail(agent, helper, "it has ended");
}

void helpers_connection_lost(struct agent *agent)
{
    for (struct helper *helper = agent->helpers.all; helper != NULL; helper = helper->next) {
        helper->call = 0;
        helper->job_id = 0;
    }
    agent->helpers.changed = true;
}

/* ---- helpers of an earlier fleetd ---- */

static void on_found(const char *name, const char *text, const struct strlist *tokens, void *data)
{
    struct helper *helper = helper_new(data, name, text, tokens);

    helper->state = HELPER_LEFTOVER;
    helper->begin_us = uv_hrtime() / 1000;
}

void helpers_find_leftovers(struct agent *agent)
{
    if (agent->links != NULL)
        helper_files_scan(agent->links, on_found, agent);
}

struct helper *helper_find_leftover(const struct agent *agent, const char *name)
{
    struct helper *helper = find(agent, name);

    return helper != NULL && helper->state == HELPER_LEFTOVER ? helper : NULL;
}

bool helpers_have_leftovers(const struct agent *agent)
{
    const struct helper *helper;

    DL_SEARCH_SCALAR(agent->helpers.all, helper, state, HELPER_LEFTOVER);
    return helper != NULL;
}

void helpers_stop_leftovers(struct agent *agent)
{
    for (struct helper *helper = agent->helpers.all; helper != NULL; helper = helper->next)
        if (helper->state == HELPER_LEFTOVER)
            set_state(agent, helper, HELPER_STOPPING);
}

int helpers_close(struct agent *agent)
{
    while (agent->helpers.all != NULL)
        helper_free(agent, agent->helpers.all);
    return agent->helpers.reads_journal;
}
