/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "units/dependencies.h"

#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "units/name.h"
#include "units/xfleet.h"

static void add_unit(struct strlist *list, const char *word, const char *name, const char *suffix)
{
    _cleanup_(freep) char *other = NULL;

    if (list->count >= DEPENDENCIES_MAX || strlen(word) >= UNIT_NAME_MAX)
        return;
    other = name != NULL ? unit_name_expand(name, word) : xstrdup(word);
    if (str_has_suffix(other, suffix) && unit_name_check(other, NULL) == 0 && !unit_name_is_template(other) &&
        (name == NULL || !streq(other, name)) && !strlist_has(list, other))
        strlist_take(list, TAKE_PTR(other));
}

static void read_option(const struct unit_file *file, const char *option_name, const char *name,
                        const char *suffix, struct strlist *list)
{
    UNIT_OPTION_FOREACH (option, file, "Unit", option_name) {
        _cleanup_(strlist_done) struct strlist words = {0};

        xfleet_split_words(option->value, &words);
        for (size_t j = 0; j < words.count; j++)
            add_unit(list, words.items[j], name, suffix);
    }
}

void dependencies_read(struct dependencies *dependencies, const struct unit_file *file, const char *name)
{
    static const char *const options[] = {"Requires", "Wants", "After", "Needs", "WaitsFor"};
    static const char *const restarting[] = {"Requires", "Requisite", "BindsTo", "PartOf"};

    read_option(file, "Requires", name, ".service", &dependencies->required);
    read_option(file, "Wants", name, ".service", &dependencies->wanted);
    read_option(file, "After", name, ".service", &dependencies->after);
    for (size_t i = 0; i < ARRAY_SIZE(restarting); i++)
        read_option(file, restarting[i], name, "", &dependencies->restarts_with);
    for (size_t i = 0; i < file->count; i++)
        if (STR_INDEX(options, file->options[i].name) >= 0 && strchr(file->options[i].value, '%') != NULL)
            dependencies->vary = true;
}

void dependencies_done(struct dependencies *dependencies)
{
    strlist_done(&dependencies->required);
    strlist_done(&dependencies->wanted);
    strlist_done(&dependencies->after);
    strlist_done(&dependencies->restarts_with);
}
