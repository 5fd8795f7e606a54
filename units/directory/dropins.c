/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "units/directory/dropins.h"

#include <stdlib.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "units/name.h"
#include "units/options.h"
#include "units/quadlet/names.h"

static void take_stem(struct strlist *stems, char *stem)
{
    if (strlist_has(stems, stem))
        free(stem);
    else
        strlist_take(stems, stem);
}

/* Returns the size of the next shorter prefix that ends in a dash, or 0. */
static size_t shorter_prefix(const char *name, size_t size)
{
    while (size > 0 && --size > 1)
        if (name[size - 1] == '-')
            return size;
    return 0;
}

static void add_stems(const char *name, struct strlist *stems)
{
    struct unit_name_parts parts;
    const char *suffix;

    if (unit_name_split(name, &parts) < 0)
        return;
    suffix = parts.suffix;
    take_stem(stems, xstrdup(name));
    if (parts.has_at)
        take_stem(stems, xasprintf("%.*s@%s", (int)parts.prefix_size, name, suffix));
    for (size_t size = parts.prefix_size; (size = shorter_prefix(name, size)) > 0;)
        take_stem(stems, xasprintf("%.*s%s", (int)size, name, suffix));
    for (size_t size = parts.prefix_size; parts.has_at && (size = shorter_prefix(name, size)) > 0;) {
        take_stem(stems, xasprintf("%.*s@%s", (int)size, name, parts.instance));
        take_stem(stems, xasprintf("%.*s@%s", (int)size, name, suffix));
    }
}

void dropin_stems(const char *name, const struct strlist *aliases, struct strlist *ret)
{
    const char *dot = strrchr(name, '.');

    add_stems(name, ret);
    for (size_t i = 0; i < aliases->count; i++)
        add_stems(aliases->items[i], ret);
    if (dot != NULL)
        strlist_add(ret, dot + 1);
}

char *dropin_stem_of(const char *directory)
{
    static const char *const suffixes[] = {".d", ".wants", ".requires", ".upholds"};
    const char *dot = strrchr(directory, '.');
    _cleanup_(freep) char *stem = NULL, *dotted = NULL;
    enum quadlet_kind kind;

    if (dot == NULL || STR_INDEX(suffixes, dot) < 0)
        return NULL;
    stem = xstrndup(directory, (size_t)(dot - directory));
    dotted = xasprintf(".%s", stem);
    kind = quadlet_kind_of(dotted);
    /* A directory "network.d" or "image.d" is most likely that of some program. */
    if (quadlet_is_scheduled(kind) || (kind != QUADLET_NONE && strchr(stem, '.') != NULL))
        return TAKE_PTR(stem);
    return unit_name_may_end_in(dotted) ? TAKE_PTR(stem) : NULL;
}

static bool is_same_option(const struct unit_option *option, enum xfleet_option kind)
{
    enum xfleet_option own;

    return streq(option->section, XFLEET_SECTION) && xfleet_find(option->name, &own) &&
           (own == kind || (xfleet_row(own)->names_machine && xfleet_row(kind)->names_machine));
}

static void remove_option(struct unit_file *file, enum xfleet_option kind)
{
    size_t kept = 0;

    for (size_t i = 0; i < file->count; i++)
        if (is_same_option(&file->options[i], kind))
            unit_option_done(&file->options[i]);
        else
            file->options[kept++] = file->options[i];
    file->count = kept;
}

void dropin_merge(struct unit_file *file, const struct unit_file *dropin, unsigned line_offset)
{
    for (size_t i = 0; i < dropin->count; i++) {
        const struct unit_option *option = &dropin->options[i];
        enum xfleet_option kind;

        if (streq(option->section, XFLEET_SECTION) && xfleet_find(option->name, &kind)) {
            if (option->value[0] == '\0' || !xfleet_row(kind)->is_list)
                remove_option(file, kind);
            if (option->value[0] == '\0')
                continue;
        }
        unit_file_add(file, option->section, option->name, option->value);
        file->options[file->count - 1].line = option->line + line_offset;
    }
}
