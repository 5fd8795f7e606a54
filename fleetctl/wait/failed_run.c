/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/wait/failed_run.h"

#include <sys/param.h>
#include <syslog.h>

#include "base/alloc.h"
#include "base/name_set.h"
#include "fleetctl/output/journal_line.h"

#define SEARCHED_LINES 200
#define BESIDE_LINES   1000 /* The old copy has the visitors, and may log each request. */
#define RESPONSES_MAX  16
#define ANSWER_MS      15000
#define LATE_USEC                                                                             \
    500000 /* journald may read a process's last lines after systemd's message about its end. \
            */

/* Takes over 'conditions', which are members of POST /journals. The newest entries are in the last response.
 */
static json_t *search(struct ctl *ctl, const char *unit, const char *machine_id, json_t *conditions)
{
    _cleanup_(freep) char *id = ctl_api_escape(machine_id),
                          *path = xasprintf("journals?past=yes%s%s", id[0] != '\0' ? "&machineID=" : "", id);
    _cleanup_(json_decrefp) json_t *entries = json_array(),
                                   *body = json_pack("{s:[s], s:s, s:i}", "units", unit, "fields", "all",
                                                     "lines", SEARCHED_LINES);

    json_object_update_new(body, conditions);
    for (unsigned i = 0; i < RESPONSES_MAX; i++) {
        _cleanup_(json_decrefp) json_t *reply = NULL;

        if (ctl_api_call(ctl->api, "POST", path, body, ANSWER_MS, &reply, NULL) < 0)
            break;
        json_array_extend(entries, json_object_get(reply, "entries"));
        if (!ctl_api_flag(reply, "more"))
            return TAKE_PTR(entries);
        json_object_set(body, "cursor", json_object_get(reply, "cursor"));
    }
    return NULL;
}

/* systemd names the run in its messages, and journald in those of the unit's processes. "": unknown. */
static const char *invocation_of(const json_t *entry)
{
    return json_string_value(json_object_get(entry, "INVOCATION_ID"))
               ?: ctl_api_text(entry, "_SYSTEMD_INVOCATION_ID");
}

json_t *failed_run_entries(struct ctl *ctl, const char *unit, const char *machine_id, json_int_t since_usec,
                           json_int_t until_usec)
{
    _cleanup_(json_decrefp)
        json_t *warnings = search(ctl, unit, machine_id,
                                  json_pack("{s:i, s:o*}", "priorities", 1 << LOG_WARNING, "untilUsec",
                                            until_usec > 0 ? json_integer(until_usec) : NULL)),
               *entries = NULL, *own = json_array();
    const json_t *failure = NULL;
    uint64_t failed_usec = (uint64_t)since_usec;

    JSON_FOREACH (entry, warnings)
        if (json_object_get(entry, "UNIT_RESULT") != NULL && journal_line_usec(entry) >= failed_usec) {
            failure = entry;
            failed_usec = journal_line_usec(entry);
        }
    if (failure == NULL)
        return NULL;
    entries =
        search(ctl, unit, ctl_api_text(failure, "_MACHINE_ID"),
               json_pack("{s:I}", "untilUsec", (json_int_t)MIN(failed_usec, INT64_MAX / 2) + LATE_USEC));
    JSON_FOREACH (entry, entries) {
        if (!streq(invocation_of(entry), invocation_of(failure)) &&
            (invocation_of(entry)[0] != '\0' || json_array_size(own) == 0))
            continue;
        if (streq(ctl_api_text(entry, "JOB_TYPE"), "stop") && journal_line_usec(entry) < failed_usec)
            return NULL; /* The old revision has failed while it was stopped. */
        json_array_append(own, (json_t *)entry);
    }
    return json_array_size(own) > 0 ? TAKE_PTR(own) : NULL;
}

json_t *failed_run_new_entries(struct ctl *ctl, const char *unit, const char *machine_id,
                               json_int_t since_usec, json_int_t until_usec)
{
    _cleanup_(json_decrefp) json_t *earlier = NULL, *entries = NULL, *own = json_array();
    _cleanup_(name_set_done) struct name_set old_runs = {0};

    if (since_usec <= 0)
        return NULL;
    earlier = search(ctl, unit, machine_id, json_pack("{s:I}", "untilUsec", since_usec));
    JSON_FOREACH (entry, earlier)
        name_set_add(&old_runs, invocation_of(entry));
    entries = search(ctl, unit, machine_id,
                     json_pack("{s:i, s:I, s:o*}", "lines", BESIDE_LINES, "sinceUsec", since_usec,
                               "untilUsec", until_usec > 0 ? json_integer(until_usec) : NULL));
    JSON_FOREACH (entry, entries) {
        const char *run = invocation_of(entry);

        if (run[0] != '\0' ? !name_set_has(&old_runs, run) : json_array_size(own) > 0)
            json_array_append(own, (json_t *)entry);
    }
    return json_array_size(own) > 0 ? TAKE_PTR(own) : NULL;
}

json_t *failed_run_period(struct ctl *ctl, const char *unit, const char *machine_id, json_int_t since_usec,
                          json_int_t until_usec)
{
    return search(ctl, unit, machine_id,
                  json_pack("{s:I, s:I}", "sinceUsec", since_usec, "untilUsec", until_usec));
}
