/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "programs/job_done/shared_recorder.h"

#include <errno.h>

#include "base/cleanup.h"
#include "base/str.h"
#include "base/times.h"
#include "fleetd/agent/jobs/recorder_name.h"

#define SYSTEMD      "org.freedesktop.systemd1"
#define MANAGER      SYSTEMD ".Manager"
#define MANAGER_PATH "/org/freedesktop/systemd1"

#define IDLE_MS 1000u  /* It ends if no job has ended for this long. */
#define LIFE_MS 10000u /* A boot is not complete, and Type=idle waits, as long as any unit is starting. */

struct shared_recorder {
    sd_bus *bus;
    const char *directory;
    shared_recorder_work *work;
    uint64_t worked_ms;
};

/* A row of ListJobs. Valid as long as the message. */
struct queued {
    uint32_t id;
    const char *unit, *type, *state, *unit_path;
};

static int read_queued(sd_bus_message *m, struct queued *ret)
{
    return sd_bus_message_read(m, "(usssoo)", &ret->id, &ret->unit, &ret->type, &ret->state, NULL,
                               &ret->unit_path);
}

/* The unit's file may already have the arguments of a revision that systemd has not loaded. */
static int read_command(sd_bus *bus, const char *unit_path, struct strlist *words)
{
    _cleanup_(sd_bus_message_unrefp) sd_bus_message *m = NULL;
    const char *word;
    int r = sd_bus_get_property(bus, SYSTEMD, unit_path, SYSTEMD ".Service", "ExecStart", NULL, &m,
                                "a(sasbttttuii)");

    if (r < 0)
        return r;
    if (sd_bus_message_enter_container(m, 'a', NULL) <= 0 ||
        sd_bus_message_enter_container(m, 'r', NULL) <= 0 || sd_bus_message_skip(m, "s") < 0 ||
        sd_bus_message_enter_container(m, 'a', "s") <= 0)
        return -EBADMSG;
    while ((r = sd_bus_message_read(m, "s", &word)) > 0)
        strlist_add(words, word);
    return r;
}

static int list_queued(sd_bus *bus, sd_bus_message **ret)
{
    const int r = sd_bus_call_method(bus, SYSTEMD, MANAGER_PATH, MANAGER, "ListJobs", NULL, ret, "");

    return r < 0 ? r : sd_bus_message_enter_container(*ret, 'a', NULL);
}

/* Queues a cancelled recorder again if its job has begun a new run meanwhile. With "ignore-requirements", the
 * recorder's Requires= cannot start the job. */
static int queue_again(sd_bus *bus, struct strlist *cancelled)
{
    _cleanup_(sd_bus_message_unrefp) sd_bus_message *m = NULL;
    struct queued row;
    int r = list_queued(bus, &m);

    strlist_sort(cancelled);
    while (r >= 0 && (r = read_queued(m, &row)) > 0)
        if (streq(row.type, "start") && strlist_sorted_has(cancelled, recorder_name(row.unit).text))
            r = sd_bus_call_method(bus, SYSTEMD, MANAGER_PATH, MANAGER, "StartUnit", NULL, NULL, "ss",
                                   recorder_name(row.unit).text, "ignore-requirements");
    return r;
}

static int replace(struct shared_recorder *shared, const struct queued *recorder, struct strlist *cancelled)
{
    _cleanup_(strlist_done) struct strlist words = {0}; /* PROGRAM DIRECTORY UNIT ... */
    int r = read_command(shared->bus, recorder->unit_path, &words);

    if (r < 0)
        return r;
    if (words.count < 3 || !streq(words.items[1], shared->directory) ||
        !streq(recorder_name(words.items[2]).text, recorder->unit))
        return -EINVAL;
    r = shared->work(shared->bus, shared->directory, words.items + 2, words.count - 2);
    if (r != 0)
        return r;
    shared->worked_ms = now_ms();
    strlist_add(cancelled, recorder->unit);
    return sd_bus_call_method(shared->bus, SYSTEMD, MANAGER_PATH, MANAGER, "CancelJob", NULL, NULL, "u",
                              recorder->id);
}

/* A recorder is due if it is queued and its job is not. After a failure or a stop, neither is queued. */
static int replace_due(struct shared_recorder *shared)
{
    _cleanup_(sd_bus_message_unrefp) sd_bus_message *m = NULL;
    _cleanup_(strlist_done) struct strlist not_due = {0}, cancelled = {0};
    struct queued row;
    int r = list_queued(shared->bus, &m);

    while (r >= 0 && (r = read_queued(m, &row)) > 0)
        strlist_add(&not_due, recorder_name(row.unit).text);
    strlist_sort(&not_due);
    if (r >= 0)
        r = sd_bus_message_rewind(m, false);
    while (r >= 0 && (r = read_queued(m, &row)) > 0)
        if (str_has_prefix(row.unit, RECORDER_PREFIX) && streq(row.type, "start") &&
            streq(row.state, "waiting") && !strlist_sorted_has(&not_due, row.unit))
            r = replace(shared, &row, &cancelled);
    return r >= 0 && cancelled.count > 0 ? queue_again(shared->bus, &cancelled) : r;
}

/* systemd sends its signals to each direct connection, without a subscription. */
static int on_job_removed(sd_bus_message *m, void *may_be_due, sd_bus_error *ret_error)
{
    const char *unit;

    if (sd_bus_message_read(m, "uos", NULL, NULL, &unit) < 0 || !str_has_prefix(unit, RECORDER_PREFIX))
        *(bool *)may_be_due = true;
    return 0;
}

void shared_recorder_run(sd_bus *bus, const char *directory, shared_recorder_work *work)
{
    _cleanup_(sd_bus_slot_unrefp) sd_bus_slot *match = NULL;
    const uint64_t begin_ms = now_ms();
    struct shared_recorder shared = {.bus = bus, .directory = directory, .work = work, .worked_ms = begin_ms};
    bool may_be_due = true;
    int r = sd_bus_match_signal(bus, &match, NULL, MANAGER_PATH, MANAGER, "JobRemoved", on_job_removed,
                                &may_be_due);

    while (r >= 0 && now_ms() - shared.worked_ms < IDLE_MS && now_ms() - begin_ms < LIFE_MS) {
        r = sd_bus_process(bus, NULL);
        if (r == 0 && may_be_due) {
            may_be_due = false;
            r = replace_due(&shared);
        } else if (r == 0) {
            r = sd_bus_wait(bus, IDLE_MS * UINT64_C(1000));
        }
    }
}
