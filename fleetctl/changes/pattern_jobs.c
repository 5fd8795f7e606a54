/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/changes/pattern_jobs.h"

#include <errno.h>

#include "base/cleanup.h"
#include "fleetctl/applications/arguments.h"
#include "fleetctl/output/output.h"
#include "units/name.h"
#include "units/timer.h"

/* Sets service -> its timer in 'to'. With --label, 'stored' lacks the timers that have other labels. */
static int find_timers(const struct cluster_units *stored, json_t *to, struct err *err)
{
    _cleanup_(json_decrefp) json_t *timers = NULL;
    const char *name;
    json_t *item;
    size_t i;
    int r;

    json_object_foreach (stored->units, name, item) {
        _cleanup_(unit_file_freep) struct unit_file *file =
            str_has_suffix(name, ".timer") && json_is_object(item) ? cluster_units_options(item) : NULL;
        _cleanup_(freep) char *service = file != NULL ? timer_starts(file, name) : NULL;

        if (service != NULL)
            json_object_set_new(to, service, json_string(name));
    }
    if (stored->ctl->selector.count == 0)
        return 0;
    r = ctl_read_all(stored->ctl, "timers", "timers", false, &timers, err);
    json_array_foreach (timers, i, item)
        json_object_set(to, ctl_api_text(item, "activates"), json_object_get(item, "name"));
    if (r != -ENOENT)
        return r;
    *err = (struct err){0}; /* An older fleetd has no such list. */
    return 0;
}

/* 'timer' starts the unit; NULL: none does. */
static bool skips(enum pattern_verb verb, const json_t *unit, const char *timer, struct strlist *to_load)
{
    const char *name = ctl_api_text(unit, "name"), *result = ctl_api_text(unit, "result"),
               *state = ctl_api_text(unit, "desiredState");

    if (timer != NULL && verb == PATTERN_START && streq(state, "inactive")) {
        print_error("Loading %s without starting it: %s starts it", name, timer);
        strlist_add(to_load, name);
    } else if (timer != NULL && verb != PATTERN_LOAD) {
        print_error("Skipping %s: %s starts it (to run it now: fleetctl start %s)", name, timer, name);
    } else if (timer == NULL && result[0] != '\0' && streq(state, "inactive")) {
        print_error("Skipping job %s: it has finished (%s; to run it again: fleetctl start %s)", name, result,
                    name);
    } else if (streq(state, "launched") && (verb == PATTERN_RESTART || unit_name_is_template(name)) &&
               verb != PATTERN_LOAD && cluster_units_is_job(unit)) {
        /* A start of a template would run its finished replicas again. */
        print_error("Skipping job %s: it was started already (to run it again: fleetctl restart %s)", name,
                    name);
    } else {
        return false;
    }
    return true;
}

int pattern_jobs_skip(struct cluster_units *stored, const char *arg, enum pattern_verb verb,
                      struct strlist *names, struct strlist *to_load, struct err *err)
{
    _cleanup_(json_decrefp) json_t *timers = json_object();
    struct strlist kept = {0};
    int r;

    if (!cluster_units_is_pattern(arg) || names->count == 0)
        return 0;
    r = find_timers(stored, timers, err);
    if (r < 0)
        return r;
    for (size_t i = 0; i < names->count; i++) {
        const char *name = names->items[i];
        const char *starter = json_string_value(json_object_get(timers, name));
        const json_t *unit = json_object_get(stored->units, name);

        if (starter == NULL && application_triggers(stored->ctl, arg, name) &&
            !streq(ctl_api_text(unit, "desiredState"), "launched"))
            starter = "another unit";
        if (!skips(verb, unit, starter, to_load))
            strlist_add(&kept, name);
    }
    strlist_done(names);
    *names = kept;
    return 0;
}
