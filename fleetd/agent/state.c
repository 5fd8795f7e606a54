/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/state.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/log.h"
#include "base/str.h"

struct revision *assignment_revision(struct agent *agent, const Fleet__ShareUnit *assignment)
{
    const char *text = assignment->text.len > 0 ? (const char *)assignment->text.data : NULL;

    return revision_get(&agent->revisions, assignment->hash, text, assignment->text.len);
}

struct local_unit *agent_find(const struct agent *agent, const char *name)
{
    struct local_unit *unit;

    HASH_FIND_STR(agent->units, name, unit);
    return unit;
}

struct local_unit *agent_unit_new(struct agent *agent, const char *name)
{
    struct local_unit *unit = NEW0(struct local_unit);

    unit->name = xstrdup(name);
    unit->file.written_us = unit->job.asked_us = uv_hrtime() / 1000;
    /* systemd has never seen it: its states are these. */
    unit->state = (struct unit_view){
        .known = true, .active = ACTIVE_STATE_INACTIVE, .active_word = "inactive", .sub_word = "dead"};
    HASH_ADD_KEYPTR(hh, agent->units, unit->name, strlen(unit->name), unit);
    return unit;
}

void agent_unit_free(struct agent *agent, struct local_unit *unit)
{
    assert(!unit->work.busy || agent->closing);
    agent_unit_clear_dirty(agent, unit);
    agent_unit_clear_unreported(agent, unit);
    if (unit->work.preparing)
        DL_DELETE2(agent->preparing, unit, work.preparing_prev, work.preparing_next);
    if (unit->timer.starts != NULL)
        DL_DELETE2(agent->timers, unit, timer.prev, timer.next);
    HASH_DEL(agent->units, unit);
    if (unit->templates.count > 0) {
        agent->templates.changed = true;
        agent_wake(agent);
    }
    strlist_done(&unit->templates);
    if (unit->retired.tokens.count > 0 || unit->retired.is_unknown)
        agent->prepare.collect_due = true;
    strlist_done(&unit->retired.tokens);
    free(unit->name);
    revision_release(unit->wanted);
    revision_release(unit->written);
    free(unit->environment);
    strlist_done(&unit->jobs);
    free(unit->error.text);
    free(unit->error.bare);
    free(unit->exit.text);
    free(unit->exit.cause);
    free(unit->state.skipped);
    free(unit->relaunch.awaited);
    relaunch_facts_free(unit->relaunch.survey);
    free(unit->watch);
    free(unit->loaded.host_file);
    free(unit->timer.starts);
    free(unit);
}

void agent_wake(struct agent *agent)
{
    if (!agent->closing)
        uv_idle_start(&agent->idle, agent->reconcile);
}

void agent_wake_prepare(void *agent)
{
    ((struct agent *)agent)->prepare.changed = true;
    agent_wake(agent);
}

void agent_unit_mark_dirty(struct agent *agent, struct local_unit *unit)
{
    if (!unit->work.dirty) {
        unit->work.dirty = true;
        DL_APPEND2(agent->dirty, unit, work.dirty_prev, work.dirty_next);
    }
    agent_wake(agent);
}

void agent_unit_clear_dirty(struct agent *agent, struct local_unit *unit)
{
    if (unit->work.dirty)
        DL_DELETE2(agent->dirty, unit, work.dirty_prev, work.dirty_next);
    unit->work.dirty = false;
}

void agent_unit_mark_unreported(struct agent *agent, struct local_unit *unit)
{
    if (!unit->work.unreported) {
        unit->work.unreported = true;
        DL_APPEND2(agent->unreported, unit, work.unreported_prev, work.unreported_next);
    }
    agent_wake(agent);
}

void agent_unit_clear_unreported(struct agent *agent, struct local_unit *unit)
{
    if (unit->work.unreported)
        DL_DELETE2(agent->unreported, unit, work.unreported_prev, work.unreported_next);
    unit->work.unreported = false;
}

void agent_unit_save_record(struct agent *agent, struct local_unit *unit)
{
    agent_records_note(&agent->records, unit->name, &unit->record);
    agent_wake(agent);
}

void agent_unit_distrust_runs(struct agent *agent, struct local_unit *unit)
{
    if (!unit->record.halfway)
        return;
    unit->record.start_sent = false;
    unit->record.invocation[0] = '\0';
    agent_unit_save_record(agent, unit);
    agent_records_flush(&agent->records);
}

void agent_log(const char *unit, int priority, const char *format, ...)
{
    _cleanup_(freep) char *field = xasprintf("UNIT=%s", unit);
    _cleanup_(freep) char *message = NULL;
    va_list ap;

    va_start(ap, format);
    message = xvasprintf(format, ap);
    va_end(ap);
    log_message(priority, log_fields(field), "%s: %s", unit, message);
}

static void set_preparing(struct agent *agent, struct local_unit *unit, bool preparing)
{
    if (unit->work.preparing == preparing)
        return;
    unit->work.preparing = preparing;
    if (preparing)
        DL_APPEND2(agent->preparing, unit, work.preparing_prev, work.preparing_next);
    else
        DL_DELETE2(agent->preparing, unit, work.preparing_prev, work.preparing_next);
}

void agent_unit_set_busy(struct agent *agent, struct local_unit *unit, bool preparing)
{
    unit->work.busy = true;
    agent_unit_clear_dirty(agent, unit);
    set_preparing(agent, unit, preparing);
}

void agent_unit_set_idle(struct agent *agent, struct local_unit *unit)
{
    unit->work.busy = unit->job.is_requested = false;
    set_preparing(agent, unit, false);
    agent_unit_mark_dirty(agent, unit);
}

static void on_retry(uv_timer_t *timer);

/* Sets the timer to the first end of a retry pause, or time to wake. */
static void retry_arm(struct agent *agent)
{
    uint64_t first = UINT64_MAX, now = uv_now(agent->loop);

    for (struct local_unit *unit = agent->units; unit != NULL; unit = unit->hh.next) {
        if (unit->work.retry_at_ms != 0 && unit->work.retry_at_ms < first)
            first = unit->work.retry_at_ms;
        if (unit->work.wake_at_ms != 0 && unit->work.wake_at_ms < first)
            first = unit->work.wake_at_ms;
    }
    if (first == UINT64_MAX)
        uv_timer_stop(&agent->retry);
    else
        uv_timer_start(&agent->retry, on_retry, first > now ? first - now : 0, 0);
}

/* Clears the time if it has come. */
static void expire(struct agent *agent, struct local_unit *unit, uint64_t *at_ms)
{
    if (*at_ms == 0 || *at_ms > uv_now(agent->loop))
        return;
    *at_ms = 0;
    agent_unit_mark_dirty(agent, unit);
}

static void on_retry(uv_timer_t *timer)
{
    struct agent *agent = timer->data;

    for (struct local_unit *unit = agent->units; unit != NULL; unit = unit->hh.next) {
        expire(agent, unit, &unit->work.retry_at_ms);
        expire(agent, unit, &unit->work.wake_at_ms);
    }
    retry_arm(agent);
}

void agent_unit_set_error(struct agent *agent, struct local_unit *unit, const char *error)
{
    if (error == NULL ? unit->error.text == NULL : unit->error.text != NULL && streq(unit->error.text, error))
        return;
    free(unit->error.text);
    unit->error.text = xstrdup(error);
    unit->error.kind = AGENT_ERROR_OTHER;
    unit->error.is_pending = false; /* That search is about the earlier error. */
    free(TAKE_PTR(unit->error.bare));
    agent_unit_mark_unreported(agent, unit);
}

void agent_unit_set_exit_cause(struct agent *agent, struct local_unit *unit, const char *cause)
{
    if (cause == NULL && unit->exit.cause == NULL)
        return;
    free(unit->exit.cause);
    unit->exit.cause = xstrdup(cause);
    agent_unit_mark_unreported(agent, unit);
}

static void set_time(struct agent *agent, uint64_t *at_ms, uint64_t ms)
{
    *at_ms = uv_now(agent->loop) + ms;
    if (!uv_is_active((uv_handle_t *)&agent->retry) || uv_timer_get_due_in(&agent->retry) > ms)
        uv_timer_start(&agent->retry, on_retry, ms, 0);
}

void agent_unit_pause(struct agent *agent, struct local_unit *unit, uint64_t ms)
{
    set_time(agent, &unit->work.retry_at_ms, ms);
}

void agent_unit_wake(struct agent *agent, struct local_unit *unit, uint64_t ms)
{
    set_time(agent, &unit->work.wake_at_ms, ms);
}

void agent_unit_fail(struct agent *agent, struct local_unit *unit, const char *verb, const char *why)
{
    _cleanup_(freep) char *error = xasprintf("cannot %s it: %s", verb, why);
    const bool again = unit->error.text != NULL && streq(unit->error.bare ?: unit->error.text, error);

    if (!again)
        agent_unit_set_error(agent, unit, error);
    unit->work.retry_ms = unit->work.retry_ms == 0 ? AGENT_RETRY_MIN_MS : unit->work.retry_ms * 2;
    if (unit->work.retry_ms > AGENT_RETRY_MAX_MS)
        unit->work.retry_ms = AGENT_RETRY_MAX_MS;
    agent_log(unit->name, again ? LOG_DEBUG : LOG_WARNING, "%s; retrying in %" PRIu64 " s", error,
              unit->work.retry_ms / 1000);
    agent_unit_pause(agent, unit, unit->work.retry_ms);
}

void agent_unit_reset_retry(struct local_unit *unit)
{
    unit->work.retry_at_ms = unit->work.retry_ms = 0;
}

bool agent_unit_is_foreign(const struct local_unit *unit)
{
    return unit->claim.state != CLAIM_CLEAR;
}

bool agent_unit_is_down(const struct local_unit *unit)
{
    return active_state_is_down(unit->state.active);
}

enum load_state load_state_from_string(const char *word)
{
    static const char *const words[] = {
        [LOAD_STATE_NONE] = "",
        [LOAD_STATE_LOADED] = "loaded",
        [LOAD_STATE_NOT_FOUND] = "not-found",
        [LOAD_STATE_BAD_SETTING] = "bad-setting",
        [LOAD_STATE_ERROR] = "error",
    };
    const int i = STR_INDEX(words, word);

    return i >= 0 ? (enum load_state)i : LOAD_STATE_OTHER;
}

/* Returns whether the word has changed. */
static bool set_word(struct agent *agent, struct local_unit *unit, char *word, const char *value)
{
    if (value == NULL || streq(word, value))
        return false;
    snprintf(word, AGENT_STATE_SIZE, "%s", value);
    agent_unit_mark_unreported(agent, unit);
    return true;
}

void agent_unit_set_states(struct agent *agent, struct local_unit *unit, const char *load, const char *active,
                           const char *sub)
{
    if (set_word(agent, unit, unit->state.load_word, load))
        unit->state.load = load_state_from_string(load);
    if (set_word(agent, unit, unit->state.active_word, active)) {
        unit->state.active = active_state_from_string(active);
        unit->exit.needs_cleanup |= unit->state.active == ACTIVE_STATE_FAILED;
    }
    if (set_word(agent, unit, unit->state.sub_word, sub))
        unit->state.sub = sub_state_from_string(sub);
}

void agent_unit_forget_load_state(struct local_unit *unit)
{
    unit->state.load = LOAD_STATE_NONE;
    unit->state.load_word[0] = '\0';
}

void agent_unit_set_inactive(struct agent *agent, struct local_unit *unit)
{
    agent_unit_set_states(agent, unit, NULL, "inactive", "dead");
}

void agent_units_set_busy(struct agent *agent, struct local_unit *const *units, size_t count, bool preparing)
{
    for (size_t i = 0; i < count; i++)
        agent_unit_set_busy(agent, units[i], preparing);
}

void agent_check_all(struct agent *agent)
{
    agent->templates.check_edits = true;
    for (struct local_unit *unit = agent->units; unit != NULL; unit = unit->hh.next) {
        if (unit->written == NULL && !unit->file.is_missing)
            continue; /* systemd has never seen it. */
        unit->state.known = false;
        unit->state.outdated = true;
        unit->edits.must_check = true;
        agent_unit_mark_dirty(agent, unit);
    }
}

void agent_renew_directory(struct agent *agent)
{
    struct err err = {0};
    struct stat st;
    int fd, r;

    if (fstat(agent->directory_fd, &st) < 0 || st.st_nlink > 0)
        return;
    r = agent_files_open(agent->directory, &fd, &err);
    if (r < 0) {
        log_warn("%s", err_text(&err, r));
        return;
    }
    close(agent->directory_fd);
    agent->directory_fd = fd;
}

void agent_part_closed(void *data)
{
    struct agent *agent = data;

    if (--agent->open_parts == 0)
        agent->on_closed(agent);
}

void agent_handle_closed(uv_handle_t *handle)
{
    agent_part_closed(handle->data);
}
