/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/wait/failure_log.h"

#include <stdio.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/times.h"
#include "fleetctl/journal_reader.h"
#include "fleetctl/output/journal_view.h"
#include "fleetctl/output/output.h"
#include "fleetctl/wait/failed_run.h"

#define LINES 10

void failure_log_done(struct failure_log *log)
{
    strlist_done(&log->told);
}

bool failure_log_has(const struct failure_log *log, const char *unit, const char *machine_id)
{
    _cleanup_(freep) char *key = xasprintf("%s %s", unit, machine_id);

    return strlist_has(&log->told, key);
}

bool failure_log_is_new(struct failure_log *log, const char *unit, const char *machine_id)
{
    if (failure_log_has(log, unit, machine_id))
        return false;
    strlist_take(&log->told, xasprintf("%s %s", unit, machine_id));
    return true;
}

static void print_heading(struct ctl *ctl, const char *unit, const char *machine_id)
{
    const bool global = machine_id[0] != '\0';

    print_line("Last journal entries of %s%s%s:", unit, global ? " on " : "",
               global ? ctl_hostname(ctl, machine_id) : "");
}

/* Takes over 'search', which may be NULL. If it finds no journal, the unit's last entries are printed: a run
 * that systemd has not started has no entries of its own. */
static void print_journal(struct ctl *ctl, const char *unit, const char *machine_id, json_t *search)
{
    char *name = (char *)unit;
    const struct strlist list = {.items = &name, .count = 1};
    struct journal_query query = {.units = &list,
                                  .search = search,
                                  .machine_id = machine_id[0] != '\0' ? machine_id : NULL,
                                  .machine_name = machine_id,
                                  .lines = LINES,
                                  .may_be_absent = search != NULL,
                                  .as_text = true};

    if (journal_reader_print(ctl, &query) == CTL_EXIT_NO_UNIT && search != NULL) {
        query.search = NULL;
        query.may_be_absent = false;
        journal_reader_print(ctl, &query);
    }
    fflush(stdout);
    json_decref(search);
}

void failure_log_print_journal(struct ctl *ctl, const char *unit, const char *machine_id,
                               const json_t *revision)
{
    const json_int_t since_usec = ctl_api_number(revision, "created") * 1000,
                     until_usec = ctl_api_number(revision, "decided") * 1000;
    _cleanup_(json_decrefp) json_t *entries =
        failed_run_entries(ctl, unit, machine_id, since_usec, until_usec)
            ?: failed_run_new_entries(ctl, unit, machine_id, since_usec, until_usec);

    print_heading(ctl, unit, machine_id);
    journal_view_print(entries, LINES);
    fflush(stdout);
    if (entries != NULL)
        return;
    /* Only a rollout that was not rolled back lists its instances, each with the machine of its new copy. */
    JSON_FOREACH (instance, json_object_get(revision, "units"))
        if (machine_id[0] == '\0' && streq(ctl_api_text(instance, "name"), unit))
            machine_id = ctl_api_text(instance, "machineID");
    print_journal(ctl, unit, machine_id,
                  json_object_get(revision, "units") == NULL
                      ? json_pack("{s:[s], s:I, s:o*}", "units", unit, "sinceUsec", since_usec, "untilUsec",
                                  until_usec > 0 ? json_integer(until_usec) : NULL)
                      : NULL);
}

void failure_log_add(struct failure_log *log, const json_t *unit)
{
    const char *name = ctl_api_text(unit, "name");
    const json_t *first = json_array_get(json_object_get(unit, "machines"), 0);
    const char *machine_id = json_object_get(unit, "wanted") != NULL ? ctl_api_text(first, "machineID") : "";
    const bool is_finished_job = ctl_api_text(unit, "result")[0] != '\0'; /* It is on no machine any more. */

    if (!streq(ctl_api_text(unit, "state"), "failed") || !failure_log_is_new(log, name, machine_id))
        return;
    print_heading(log->ctl, name, machine_id);
    print_journal(log->ctl, name, machine_id,
                  is_finished_job ? json_pack("{s:[s], s:i}", "units", name, "run", -1) : NULL);
}

bool failure_log_gives_up(struct failure_log *log, const json_t *need)
{
    const char *state = ctl_api_text(need, "state");

    if (log == NULL || !streq(state, "absent") || log->ctl->options.deadline_ms > 0)
        return streq(state, "failed");
    if (log->absent_until_ms == 0)
        log->absent_until_ms = now_ms() + NEED_ABSENT_MS;
    return now_ms() >= log->absent_until_ms;
}

void failure_log_add_need(struct failure_log *log, const json_t *need)
{
    _cleanup_(json_decrefp) json_t *body = json_pack("{s:[s], s:s, s:i}", "units", ctl_api_text(need, "unit"),
                                                     "until", "settled", "timeoutMs", 0),
                                   *reply = NULL;

    if (streq(ctl_api_text(need, "state"), "failed") &&
        ctl_api_call(log->ctl->api, "POST", "wait", body, 0, &reply, NULL) == 0)
        failure_log_add(log, json_array_get(json_object_get(reply, "units"), 0));
}
