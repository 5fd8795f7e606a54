/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/wait/rollout_words.h"

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/name_set.h"

#define HOSTS_MAX 4u /* More are counted. */

/* The leader names the instance that the rollout waits for. The row has a shorter name for it, or has it as
 * its title. */
static void add_wait(const struct rows *rows, const json_t *rollout, struct strlist *parts)
{
    const char *waits = ctl_api_text(rollout, "waitsFor");

    JSON_FOREACH (instance, json_object_get(rollout, "units")) {
        const char *name = ctl_api_text(instance, "name");
        _cleanup_(freep) char *prefix = xasprintf("%s: ", name), *title = NULL;

        if (!str_has_prefix(waits, prefix))
            continue;
        title = rows_title(rows, name);
        if (streq(name, ctl_api_text(rollout, "name")))
            strlist_add(parts, waits + strlen(prefix));
        else
            strlist_take(parts, xasprintf("%s: %s", title, waits + strlen(prefix)));
        return;
    }
    if (waits[0] != '\0')
        strlist_add(parts, waits);
}

char *rollout_words_step(const struct rows *rows, const json_t *rollout, bool is_rolling_back)
{
    _cleanup_(strlist_done) struct strlist parts = {0};

    if (is_rolling_back)
        strlist_add(&parts, "rolling back");
    if (ctl_api_number(rollout, "instances") > 1)
        strlist_take(&parts, xasprintf("%" JSON_INTEGER_FORMAT " of %" JSON_INTEGER_FORMAT " healthy",
                                       ctl_api_number(rollout, "healthyInstances"),
                                       ctl_api_number(rollout, "instances")));
    add_wait(rows, rollout, &parts);
    return strlist_join(&parts, "; ");
}

char *rollout_words_hosts(struct ctl *ctl, const json_t *rollout)
{
    _cleanup_(name_set_done) struct name_set ids = {0};
    _cleanup_(strlist_done) struct strlist names = {0};
    _cleanup_(freep) char *list = NULL;

    JSON_FOREACH (instance, json_object_get(rollout, "units"))
        if (ctl_api_text(instance, "machineID")[0] != '\0')
            name_set_add(&ids, ctl_api_text(instance, "machineID"));
    if (name_set_count(&ids) == 0)
        return xstrdup("");
    if (name_set_count(&ids) > HOSTS_MAX)
        return xasprintf(" on %zu hosts", name_set_count(&ids));
    NAME_SET_FOREACH (id, &ids)
        strlist_add(&names, ctl_hostname(ctl, id->name));
    strlist_sort(&names);
    list = strlist_join(&names, ", ");
    return xasprintf(" on %s", list);
}

char *rollout_words_paused(const json_t *rollout)
{
    const json_t *instances = json_object_get(rollout, "units");
    const char *word = json_array_size(json_object_get(rollout, "failed")) > 0 ? "failed" : "paused";
    size_t older = 0;

    JSON_FOREACH (instance, instances)
        if (ctl_api_flag(instance, "keepsOlder") ||
            (!ctl_api_flag(instance, "updated") && streq(ctl_api_text(instance, "state"), "healthy")))
            older++;
    if (older == 0)
        return xstrdup(word);
    if (older == json_array_size(instances))
        return xasprintf("%s; the previous revision keeps running", word);
    return xasprintf("%s; the previous revision keeps running in %zu of %zu instances", word, older,
                     json_array_size(instances));
}
