/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/changes/unit_questions.h"

#include <errno.h>

#include "base/cleanup.h"
#include "base/str.h"
#include "fleetctl/output/output.h"
#include "protocol/limits.h"

/* Chooses names without an answer. A later name may have been answered with an earlier request. */
static json_t *choose(const struct strlist *names, size_t start, const json_t *answers)
{
    json_t *units = json_array();

    for (size_t i = start; i < names->count && json_array_size(units) < API_UNITS_ASKED_MAX; i++)
        if (json_object_get(answers, names->items[i]) == NULL)
            json_array_append_new(units, json_string(names->items[i]));
    return units;
}

bool unit_questions_has_path(const struct ctl *ctl, int r)
{
    return r != -ENOENT || ctl_api_reason(ctl->api)[0] != '\0';
}

int unit_questions_send(struct ctl *ctl, const char *path, json_t *body, const struct strlist *names,
                        size_t start, uint64_t extra_ms, json_t *answers, struct err *err)
{
    _cleanup_(json_decrefp) json_t *reply = NULL;
    struct err why = {0};
    int r;

    if (json_object_get(answers, names->items[start]) != NULL)
        return 0;
    json_object_set_new(body, "units", choose(names, start, answers));
    r = ctl_api_call(ctl->api, "POST", path, body, extra_ms, &reply, &why);
    if (!unit_questions_has_path(ctl, r))
        return err_set(err, -ENOTSUP,
                       "fleetd on this machine or on the leader is too old for this command; upgrade it");
    if (r < 0)
        return err_set(err, r, "%s", err_text(&why, r));
    JSON_FOREACH (item, json_object_get(reply, "units"))
        json_object_set(answers, ctl_api_text(item, "name"), item);
    JSON_FOREACH (item, json_object_get(reply, "unknown"))
        json_object_set_new(answers, json_string_value(item) != NULL ? json_string_value(item) : "",
                            json_null());
    if (json_object_get(answers, names->items[start]) == NULL)
        return err_set(err, -EBADMSG, "fleetd's response to POST /fleet/v1/%s lacks unit %s", path,
                       names->items[start]);
    return 0;
}

int unit_questions_check_answer(const char *name, const json_t *answer)
{
    if (json_is_null(answer)) {
        print_error("Unit %s not found", name);
        return CTL_EXIT_NO_UNIT;
    }
    if (json_array_size(json_object_get(answer, "machines")) == 0)
        return ctl_error("Unit %s is not on any machine", name);
    return CTL_EXIT_DONE;
}
