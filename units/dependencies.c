/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "units/dependencies.h"

#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "units/name.h"
#include "units/xfleet.h"

static void add_service(struct strlist *list, const char *word, const char *name)
{
    _cleanup_(freep) char *service = NULL;

    if (list->count >= DEPENDENCIES_MAX || strlen(word) >= UNIT_NAME_MAX)
        return;
    service = name != NULL ? unit_name_expand(name, word) : xstrdup(word);
    if (str_has_suffix(service, ".service") && unit_name_check(service, NULL) == 0 &&
        !unit_name_is_template(service) && (name == NULL || !streq(service, name)) &&
        !strlist_has(list, service))
        strlist_take(list, TAKE_PTR(service));
}

static void read_option(const struct unit_file *file, const char *option_name, const char *name,
                        struct strlist *list)
{
    UNIT_OPTION_FOREACH (option, file, "Unit", option_name) {
        _cleanup_(strlist_done) struct strlist words = {0};

        xfleet_split_words(option->value, &words);
        for (size_t j = 0; j < words.count; j++)
            add_service(list, words.items[j], name);
    }
}

void dependencies_read(struct dependencies *dependencies, const struct unit_file *file, const char *name)
{
    static const char *const options[] = {"Requires", "Wants", "After", "Needs"};

    read_option(file, "Requires", name, &dependencies->required);
    read_option(file, "Wants", name, &dependencies->wanted);
    read_option(file, "After", name, &dependencies->after);
    for (size_t i = 0; i < file->count; i++)
        if (STR_INDEX(options, file->options[i].name) >= 0 && strchr(file->options[i].value, '%') != NULL)
            dependencies->vary = true;
}

void dependencies_done(struct dependencies *dependencies)
{
    strlist_done(&dependencies->required);
    strlist_done(&dependencies->wanted);
    strlist_done(&dependencies->after);
}
