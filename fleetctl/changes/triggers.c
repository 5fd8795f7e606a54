/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/changes/triggers.h"

#include "base/cleanup.h"
#include "fleetctl/changes/cluster_units.h"
#include "fleetctl/changes/unit_questions.h"
#include "fleetctl/output/output.h"

#define ANSWER_MS 10000u

/* Reads the machines' answers about the units, by name. Units without an answer are missing. The caller
 * owns the result. */
static json_t *ask(struct ctl *ctl, const struct strlist *names)
{
    _cleanup_(json_decrefp) json_t *body = json_pack("{s:i}", "lines", 0);
    json_t *answers = json_object();
    struct err err = {0};

    for (size_t i = 0; i < names->count; i++)
        if (unit_questions_send(ctl, "statuses", body, names, i, ANSWER_MS, answers, &err) < 0)
            break;
    return answers;
}

static const json_t *machines_of(const json_t *answers, const char *name)
{
    return json_object_get(json_object_get(answers, name), "machines");
}

static const json_t *triggers_of(const json_t *machine)
{
    return json_object_get(json_object_get(machine, "unit"), "triggeredBy");
}

static bool is_active_on(const json_t *answers, const char *name, const char *machine_id)
{
    const json_t *machine = ctl_api_find(machines_of(answers, name), "machineID", machine_id);

    return streq(ctl_api_text(json_object_get(machine, "unit"), "activeState"), "active");
}

/* Finds the triggers that the same command has not stopped. */
static void find_triggers(const json_t *answers, const struct strlist *stopped, struct strlist *triggers)
{
    for (size_t i = 0; i < stopped->count; i++)
        JSON_FOREACH (machine, machines_of(answers, stopped->items[i]))
            JSON_FOREACH (trigger, triggers_of(machine)) {
                const char *name = json_string_value(trigger);

                if (name != NULL && !strlist_has(stopped, name) && !strlist_has(triggers, name))
                    strlist_add(triggers, name);
            }
}

static void warn(const json_t *answers, const json_t *triggers, const char *name)
{
    _cleanup_(strlist_done) struct strlist said = {0};

    JSON_FOREACH (machine, machines_of(answers, name))
        JSON_FOREACH (trigger, triggers_of(machine)) {
            const char *by = json_string_value(trigger);

            if (by == NULL || strlist_has(&said, by) ||
                !is_active_on(triggers, by, ctl_api_text(machine, "machineID")))
                continue;
            strlist_add(&said, by);
            print_error("Unit %s was stopped, but %s can start it again", name, by);
        }
}

void triggers_warn(struct ctl *ctl, const struct strlist *stopped)
{
    _cleanup_(json_decrefp) json_t *answers = NULL, *states = NULL;
    _cleanup_(strlist_done) struct strlist triggers = {0};

    if (stopped->count == 0 || stopped->count > STORED_SINGLE_MAX)
        return;
    answers = ask(ctl, stopped);
    find_triggers(answers, stopped, &triggers);
    if (triggers.count == 0)
        return;
    states = ask(ctl, &triggers);
    for (size_t i = 0; i < stopped->count; i++)
        warn(answers, states, stopped->items[i]);
}
