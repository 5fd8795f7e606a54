/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/wait/results.h"

#include "base/alloc.h"
#include "base/cleanup.h"
#include "units/name.h"

const char *result_to_string(enum unit_result result)
{
    static const char *const words[] = {[RESULT_OK] = "ok",
                                        [RESULT_PENDING] = "pending",
                                        [RESULT_UNKNOWN] = "unknown",
                                        [RESULT_FAILED] = "failed",
                                        [RESULT_ROLLED_BACK] = "rolled-back"};

    return words[result];
}

enum unit_result result_of_exit(enum ctl_exit code)
{
    return code == CTL_EXIT_DONE ? RESULT_OK : code == CTL_EXIT_UNKNOWN ? RESULT_UNKNOWN : RESULT_FAILED;
}

enum unit_result results_get(const struct ctl *ctl, const char *name, const char **ret_reason)
{
    const json_t *entry = json_object_get(ctl->results, name);

    *ret_reason = ctl_api_text(entry, "reason");
    return (enum unit_result)ctl_api_number(entry, "result");
}

void results_note(const struct ctl *ctl, const char *name, enum unit_result result, const char *reason)
{
    const char *earlier;

    if (ctl->results != NULL && results_get(ctl, name, &earlier) != RESULT_ROLLED_BACK)
        json_object_set_new(
            ctl->results, name,
            json_pack("{s:i, s:s}", "result", (int)result, "reason", result == RESULT_OK ? "" : reason));
}

void results_note_pending(const struct ctl *ctl, const struct strlist *names)
{
    for (size_t i = 0; i < names->count; i++)
        results_note(ctl, names->items[i], RESULT_PENDING, "");
}

void results_sum_up(const struct ctl *ctl, const json_t *named)
{
    _cleanup_(json_decrefp) json_t *all = json_copy(ctl->results);
    const char *name;
    json_t *entry;

    json_object_foreach (all, name, entry) {
        _cleanup_(freep) char *template = unit_name_template(name), *text = NULL;
        const char *reason, *earlier;
        const enum unit_result result = results_get(ctl, name, &reason);

        if (template == NULL || json_object_get(named, name) != NULL ||
            result <= results_get(ctl, template, &earlier))
            continue;
        text = xasprintf("%s%s%s", name, reason[0] != '\0' ? ": " : "", reason);
        results_note(ctl, template, result, text);
    }
}
