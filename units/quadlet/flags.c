/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "units/quadlet/flags.h"

#include "base/alloc.h"
#include "base/cleanup.h"
#include "units/name.h"
#include "units/quadlet/names.h"
#include "units/quadlet/values.h"
#include "units/text.h"

static bool read_pod_flags(const struct strlist *words, struct strlist *ret)
{
    for (size_t i = 1; i < words->count; i++)
        if (streq(words->items[i - 1], "pod") && streq(words->items[i], "create")) {
            quadlet_read_flags(words, i + 1, ret);
            return true;
        }
    return false;
}

/* The generator's command follows the user's own ones. A pod is created before it is started. */
void quadlet_generated_flags(const struct unit_file *service, const char *unit, struct strlist *ret)
{
    for (size_t i = service->count; i-- > 0;) {
        const struct unit_option *option = &service->options[i];
        const bool is_start = streq(option->name, "ExecStart");
        _cleanup_(strlist_done) struct strlist words = {0};
        _cleanup_(freep) char *line = NULL;

        if (!streq(option->section, "Service") || (!is_start && !streq(option->name, "ExecStartPre")))
            continue;
        line = unit_name_expand(unit, option->value);
        text_split_words(line, false, &words);
        if (is_start ? quadlet_run_flags(&words, ret) : read_pod_flags(&words, ret))
            return;
    }
}

void quadlet_own_flags(const struct unit_file *file, struct strlist *ret)
{
    const bool is_pod = quadlet_kind_of(quadlet_stored_name(file) ?: "") == QUADLET_POD;
    _cleanup_(strlist_done) struct strlist words = {0};

    quadlet_list(file, is_pod ? "Pod" : "Container", "PodmanArgs", &words);
    quadlet_read_flags(&words, 0, ret);
}

void quadlet_own_name_servers(const struct unit_file *file, const char *section, struct strlist *ret)
{
    _cleanup_(strlist_done) struct strlist flags = {0};

    quadlet_list(file, section, "DNS", ret);
    quadlet_own_flags(file, &flags);
    quadlet_flag_values(&flags, "dns", ret);
}
