/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "units/dependencies.h"

#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "units/name.h"
#include "units/xfleet.h"

static struct strlist *list_of(struct dependencies *dependencies, const struct unit_option *option)
{
    if (!streq(option->section, "Unit"))
        return NULL;
    if (streq(option->name, "Requires"))
        return &dependencies->required;
    if (streq(option->name, "Wants"))
        return &dependencies->wanted;
    return streq(option->name, "After") ? &dependencies->after : NULL;
}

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

void dependencies_read(struct dependencies *dependencies, const struct unit_file *file, const char *name)
{
    for (size_t i = 0; i < file->count; i++) {
        const struct unit_option *option = &file->options[i];
        struct strlist *list = list_of(dependencies, option);
        _cleanup_(strlist_done) struct strlist words = {0};

        if ((list != NULL || streq(option->name, "Needs")) && strchr(option->value, '%') != NULL)
            dependencies->vary = true;
        if (list != NULL)
            xfleet_split_words(option->value, &words);
        for (size_t j = 0; j < words.count; j++)
            add_service(list, words.items[j], name);
    }
}

void dependencies_done(struct dependencies *dependencies)
{
    strlist_done(&dependencies->required);
    strlist_done(&dependencies->wanted);
    strlist_done(&dependencies->after);
}
