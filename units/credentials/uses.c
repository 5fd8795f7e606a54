/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "units/credentials/uses.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "units/name.h"
#include "units/xfleet.h"

#define NAME_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_.-@"
#define ID_MAX          255u /* Bytes of a file name. */

int credential_name_check(const char *name, struct err *err)
{
    const size_t size = strlen(name);

    if (size == 0 || size > CREDENTIAL_NAME_MAX || name[strspn(name, NAME_CHARACTERS)] != '\0' ||
        name[0] == '.' || name[0] == '-')
        return err_set(err, -EINVAL,
                       "invalid credential name: use 1 to %u letters, digits and \"_.-@\", and do not begin "
                       "with \".\" or \"-\"",
                       CREDENTIAL_NAME_MAX);
    return 0;
}

int credential_name_or_prefix_check(const char *name, struct err *err)
{
    _cleanup_(freep) char *stem = xstrndup(name, strlen(name) - credential_is_pattern(name));

    return credential_name_check(stem, err);
}

bool credential_is_pattern(const char *name)
{
    return str_has_suffix(name, "*");
}

bool credential_matches(const char *name_or_pattern, const char *name)
{
    if (credential_is_pattern(name_or_pattern))
        return strncmp(name_or_pattern, name, strlen(name_or_pattern) - 1) == 0;
    return streq(name_or_pattern, name);
}

bool credential_names_overlap(const char *a, const char *b)
{
    return credential_matches(a, b) || credential_matches(b, a);
}

char *credential_use_id(const struct credential_uses *uses, const struct credential_use *use,
                        const char *name)
{
    _cleanup_(freep) char *id = NULL;

    if (!credential_matches(use->name, name))
        return NULL;
    id = xasprintf("%s%s", use->id, credential_is_pattern(use->name) ? name + strlen(use->name) - 1 : "");
    if (use->is_import && (id[0] == '\0' || strlist_has(&uses->loaded_ids, id)))
        return NULL;
    return TAKE_PTR(id);
}

bool credential_uses_have(const struct credential_uses *uses, const char *name)
{
    for (size_t i = 0; i < uses->count; i++) {
        _cleanup_(freep) char *id = credential_use_id(uses, &uses->items[i], name);

        if (id != NULL ||
            (credential_is_pattern(name) && credential_names_overlap(name, uses->items[i].name)))
            return true;
    }
    return false;
}

size_t credential_pages(size_t size)
{
    return (size + CREDENTIAL_PAGE_SIZE - 1) / CREDENTIAL_PAGE_SIZE;
}

/* ---- reading ---- */

static void remove_use(struct credential_uses *uses, size_t index)
{
    free(uses->items[index].name);
    free(uses->items[index].id);
    uses->count--;
    memmove(&uses->items[index], &uses->items[index + 1], (uses->count - index) * sizeof *uses->items);
}

/* 'id' NULL: all of this kind. */
static void remove_uses(struct credential_uses *uses, bool is_import, const char *id)
{
    for (size_t i = uses->count; i-- > 0;)
        if (uses->items[i].is_import == is_import && (id == NULL || streq(uses->items[i].id, id)))
            remove_use(uses, i);
}

static void add_use(struct credential_uses *uses, const char *name, const char *id, bool is_import)
{
    const bool is_pattern = is_import && credential_is_pattern(name);
    _cleanup_(freep) char *stem = xstrndup(name, strlen(name) - is_pattern);

    if (credential_name_check(stem, NULL) < 0 && !(is_pattern && stem[0] == '\0'))
        return; /* A path, or a name that only a host can have. */
    GROW(uses->items, uses->capacity, uses->count + 1);
    uses->items[uses->count++] = (struct credential_use){
        .name = xstrdup(name), .id = xstrdup(id[0] != '\0' ? id : stem), .is_import = is_import};
}

/* A line's value, split at its first colon. */
struct line {
    char *first;
    const char *second; /* "" if there is none. */
};

static void line_done(struct line *line)
{
    free(line->first);
}

static struct line line_read(const char *value, const char *unit)
{
    _cleanup_(freep) char *joined = xfleet_join_lines(value);
    struct line line = {.second = ""};
    char *colon;

    /* The rest of a longer line is a path or data, which does not matter here. */
    joined[strnlen(joined, ID_MAX + 1 + CREDENTIAL_NAME_MAX + 1)] = '\0';
    if (unit == NULL)
        line.first = TAKE_PTR(joined);
    else if (unit_name_is_template(unit))
        line.first = unit_name_expand_template(unit, joined);
    else
        line.first = unit_name_expand(unit, joined);
    colon = strchr(line.first, ':');
    if (colon != NULL) {
        *colon = '\0';
        line.second = colon + 1;
    }
    return line;
}

static bool is_id(const char *id)
{
    return strlen(id) <= ID_MAX && strpbrk(id, "/\\\n") == NULL;
}

static void read_load(struct credential_uses *uses, const struct line *line, bool is_encrypted)
{
    if (line->first[0] == '\0' && line->second[0] == '\0') {
        remove_uses(uses, false, NULL);
        strlist_done(&uses->loaded_ids);
    }
    if (line->first[0] == '\0' || !is_id(line->first))
        return;
    remove_uses(uses, false, line->first);
    if (!strlist_has(&uses->loaded_ids, line->first))
        strlist_add(&uses->loaded_ids, line->first);
    if (!is_encrypted)
        add_use(uses, line->second[0] != '\0' ? line->second : line->first, line->first, false);
}

static void read_import(struct credential_uses *uses, const struct line *line)
{
    if (line->first[0] == '\0')
        remove_uses(uses, true, NULL);
    else if (is_id(line->second))
        add_use(uses, line->first, line->second, true);
}

static void read_default(struct credential_uses *uses, const struct line *line)
{
    for (size_t i = 0; i < uses->count; i++)
        if (line->first[0] == '\0' || streq(uses->items[i].id, line->first))
            uses->items[i].has_default = line->first[0] != '\0';
}

/* The section with the execution options of this type of unit; NULL: it has none. */
static const char *section_of(const char *name)
{
    static const char *const sections[][2] = {
        {".service", "Service"}, {".socket", "Socket"}, {".mount", "Mount"}, {".swap", "Swap"}};

    for (size_t i = 0; i < ARRAY_SIZE(sections); i++)
        if (name == NULL || str_has_suffix(name, sections[i][0]))
            return sections[i][1];
    return NULL;
}

static void read_defaults(struct credential_uses *uses, const struct unit_file *file, const char *name)
{
    UNIT_OPTION_FOREACH (option, file, uses->section, NULL) {
        _cleanup_(line_done) struct line line = {0};
        size_t size;

        if (!streq(option->name, "SetCredential") && !streq(option->name, "SetCredentialEncrypted"))
            continue;
        line = line_read(option->value, name);
        read_default(uses, &line);
        size = strlen(option->value);
        uses->default_bytes = size > 0 ? uses->default_bytes + size - 1 : 0;
        uses->default_pages =
            size > 0 ? uses->default_pages + credential_pages(strlen(strchrnul(option->value, ':'))) : 0;
    }
}

void credential_uses_read(struct credential_uses *uses, const struct unit_file *file, const char *name)
{
    enum { LOAD, LOAD_ENCRYPTED, IMPORT };
    static const char *const options[] = {[LOAD] = "LoadCredential",
                                          [LOAD_ENCRYPTED] = "LoadCredentialEncrypted",
                                          [IMPORT] = "ImportCredential"};
    const char *section = section_of(name);
    size_t lines = 0;

    for (size_t i = 0; i < file->count && section != NULL; i++) {
        const struct unit_option *option = &file->options[i];
        const int kind = streq(option->section, section) ? STR_INDEX(options, option->name) : -1;
        _cleanup_(line_done) struct line line = {0};

        if (kind < 0)
            continue;
        if (++lines > CREDENTIAL_USES_MAX) {
            uses->too_many = true;
            break;
        }
        uses->section = section;
        uses->vary = uses->vary || unit_name_text_varies(option->value);
        line = line_read(option->value, name);
        if (kind == IMPORT)
            read_import(uses, &line);
        else
            read_load(uses, &line, kind == LOAD_ENCRYPTED);
    }
    if (uses->count > 0)
        read_defaults(uses, file, name);
}

void credential_uses_add_secret(struct credential_uses *uses, const char *name)
{
    const size_t count = uses->count;

    for (size_t i = 0; i < count; i++)
        if (uses->items[i].is_secret && streq(uses->items[i].name, name))
            return;
    uses->section = "Service";
    add_use(uses, name, name, false);
    if (uses->count > count)
        uses->items[count].is_secret = true;
}

const char *credential_uses_add_settable(struct credential_uses *uses, const char *word)
{
    if (credential_name_or_prefix_check(word, NULL) < 0)
        return "expected the name of a credential, or its beginning and \"*\", as in "
               "`MaySetCredential=shop.*`";
    if (streq(word, CREDENTIAL_ROUTES))
        return "only the leader writes the route table";
    if (uses->settable.count == CREDENTIAL_USES_MAX)
        return "there are too many names: use PREFIX*";
    strlist_add(&uses->settable, word);
    return NULL;
}

bool credential_uses_may_set(const struct credential_uses *uses, const char *name)
{
    for (size_t i = 0; i < uses->settable.count; i++)
        if (credential_matches(uses->settable.items[i], name))
            return true;
    return false;
}

void credential_uses_done(struct credential_uses *uses)
{
    while (uses->count > 0)
        remove_use(uses, uses->count - 1);
    free(uses->items);
    strlist_done(&uses->loaded_ids);
    strlist_done(&uses->settable);
    *uses = (struct credential_uses){0};
}
