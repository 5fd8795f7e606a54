/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "units/local_state/rules.h"

#include "base/alloc.h"
#include "base/cleanup.h"
#include "units/name.h"
#include "units/notation.h"
#include "units/requirements.h"
#include "units/text.h"

#define DATA_NAMES_MAX 32u
#define VOLUMES_ROOT   STATE_ROOT "containers/storage/volumes/"
#define BLANKS         " \t\r\n"

/* All rules for data treat the mount as if the container wrote to it. Podman still mounts it read-only. */
static bool keep_mount(struct quadlet *quadlet, const char *target)
{
    for (size_t i = 0; quadlet != NULL && i < quadlet->mount_count; i++) {
        struct quadlet_mount *mount = &quadlet->mounts[i];

        if (streq(mount->target, target) && (mount->is_volume || mount->source[0] == '/')) {
            mount->is_writable = true;
            return true;
        }
    }
    return false;
}

static const char *parse_kept_mounts(struct requirements *r, const char *value)
{
    _cleanup_(strlist_done) struct strlist targets = {0};

    text_split_words(value, false, &targets);
    for (size_t i = 0; i < targets.count; i++)
        if (!keep_mount(r->quadlet, targets.items[i]))
            return "expected paths in the container at which `Volume=`" FOR_UNIT_FILES(
                " or Mount=") " has a volume or host path";
    r->state.sticky = STICKY_YES;
    if (r->era < REQUIREMENTS_RELEASES)
        r->era = REQUIREMENTS_RELEASES;
    return NULL;
}

const char *state_parse_sticky(struct requirements *r, const char *value)
{
    if (value[0] == '\0')
        r->state.sticky = STICKY_UNSET;
    else if (xfleet_is_true(value))
        r->state.sticky = STICKY_YES;
    else if (xfleet_is_false(value))
        r->state.sticky = STICKY_NO;
    else if (strchr(value, '/') != NULL)
        return parse_kept_mounts(r, value);
    else
        return "expected yes or no";
    return NULL;
}

const char *state_parse_replicated(struct requirements *r, const char *value)
{
    r->state.is_replicated = xfleet_is_true(value);
    return r->state.is_replicated || xfleet_is_false(value) ? NULL : "expected yes or no";
}

const char *state_parse_shared(struct requirements *r, const char *value)
{
    r->state.is_concurrent = xfleet_is_true(value);
    return r->state.is_concurrent || xfleet_is_false(value) ? NULL : "expected yes or no";
}

bool state_directory_is_valid(const char *name)
{
    if (strlen(name) > STATE_DIRECTORY_SIZE_MAX || strpbrk(name, "%$'\"\n") != NULL ||
        streq(name, "private") || str_has_prefix(name, "private/"))
        return false;
    for (const char *part = name;; part++) {
        const size_t size = strcspn(part, "/");

        if (size <= 2 && strspn(part, ".") == size)
            return false;
        part += size;
        if (*part == '\0')
            return true;
    }
}

static bool is_within(const char *inner, const char *outer)
{
    return str_has_prefix(inner, outer) && (inner[strlen(outer)] == '\0' || inner[strlen(outer)] == '/');
}

bool state_is_within_any(const char *name, const struct strlist *directories)
{
    for (size_t i = 0; i < directories->count; i++)
        if (is_within(name, directories->items[i]))
            return true;
    return false;
}

bool state_overlaps(const struct strlist *a, const struct strlist *b)
{
    for (size_t i = 0; i < a->count; i++)
        for (size_t j = 0; j < b->count; j++)
            if (is_within(a->items[i], b->items[j]) || is_within(b->items[j], a->items[i]))
                return true;
    return false;
}

bool state_writes(const struct state_rules *rules, const struct strlist *data)
{
    return state_overlaps(&rules->written, data) || state_overlaps(&rules->opened, data);
}

bool state_uses(const struct state_rules *rules, const struct strlist *data)
{
    for (size_t i = 0; i < rules->used.count; i++)
        if (state_is_within_any(rules->used.items[i], data))
            return true;
    return state_writes(rules, data);
}

void state_add_with_parents(const struct strlist *names, struct strlist *to)
{
    for (size_t i = 0; i < names->count; i++) {
        const char *name = names->items[i];

        strlist_add(to, name);
        for (const char *slash = strchr(name, '/'); slash != NULL && name[0] != '/';
             slash = strchr(slash + 1, '/'))
            strlist_take(to, xstrndup(name, (size_t)(slash - name)));
    }
}

const char *state_find_fleet_directory(const struct strlist *directories)
{
    for (size_t i = 0; i < directories->count; i++)
        if (is_within(directories->items[i], "fleet") || is_within(directories->items[i], "fleet-files"))
            return directories->items[i];
    return NULL;
}

void state_take_directory(struct state_rules *rules, char *directory)
{
    if (!state_directory_is_valid(directory) || rules->directories.count == STATE_DIRECTORIES_MAX)
        rules->has_others = rules->has_unnamed = true;
    else if (!strlist_has(&rules->directories, directory))
        strlist_take(&rules->directories, TAKE_PTR(directory));
    free(directory);
}

void state_add_data(struct state_rules *rules, const char *name, bool writes)
{
    if (!state_directory_is_valid(name + (name[0] == '/')) || rules->used.count == DATA_NAMES_MAX) {
        rules->has_unnamed = rules->has_unnamed || writes;
        return;
    }
    if (!strlist_has(&rules->used, name))
        strlist_add(&rules->used, name);
    if (writes && !strlist_has(&rules->written, name))
        strlist_add(&rules->written, name);
}

char *state_describe_data(const char *name)
{
    if (str_has_prefix(name, QUADLET_VOLUME_PREFIX))
        return xasprintf("the volume %s", name + strlen(QUADLET_VOLUME_PREFIX));
    return xasprintf("%s%s", name[0] == '/' ? "" : STATE_ROOT, name);
}

/* The path before the first colon, without final slashes. The caller owns it. */
static char *first_field(const char *word)
{
    size_t size = strcspn(word, ":");

    while (size > 0 && word[size - 1] == '/')
        size--;
    return xstrndup(word, size < STATE_DIRECTORY_SIZE_MAX ? size : STATE_DIRECTORY_SIZE_MAX + 1);
}

/* A word is "DIRECTORY" or "DIRECTORY:LINK". */
static void add_directory(struct state_rules *rules, const char *word, const char *name)
{
    _cleanup_(freep) char *text = first_field(word);
    _cleanup_(freep) char *directory = name != NULL ? unit_name_expand(name, text) : xstrdup(text);

    rules->is_shared = rules->is_shared || (!unit_name_text_varies(text) && strstr(text, "%I") == NULL);
    state_take_directory(rules, TAKE_PTR(directory));
}

/* Splits as systemd does: at ASCII blanks only, and with both kinds of quotes. A word that was cut out
 * otherwise would name a directory of some other program. Returns false if the words are uncertain. */
static bool split_words(const char *value, struct strlist *words)
{
    _cleanup_(freep) char *text = xfleet_join_lines(value);
    const char *p = text + strspn(text, BLANKS);
    char quote = '\0';

    for (; *p != '\0'; p += strspn(p, BLANKS)) {
        struct strbuf word = {0};

        for (; *p != '\0' && (quote != '\0' || strchr(BLANKS, *p) == NULL); p++) {
            if (*p == quote)
                quote = '\0';
            else if (quote == '\0' && (*p == '"' || *p == '\''))
                quote = *p;
            else
                strbuf_add_bytes(&word, p, 1);
        }
        strlist_take(words, strbuf_take(&word));
    }
    return quote == '\0' && strchr(text, '\\') == NULL;
}

static void read_directories(struct state_rules *rules, const char *value, const char *name)
{
    _cleanup_(strlist_done) struct strlist words = {0};

    if (!split_words(value, &words)) {
        rules->has_others = rules->has_unnamed = true;
        return;
    }
    if (words.count == 0) {
        state_rules_done(rules);
        *rules = (struct state_rules){.sticky = rules->sticky,
                                      .is_concurrent = rules->is_concurrent,
                                      .is_replicated = rules->is_replicated};
    }
    for (size_t i = 0; i < words.count; i++)
        add_directory(rules, words.items[i], name);
}

char *state_data_at(const char *path)
{
    static const char *const roots[] = {STATE_PRIVATE_ROOT, STATE_ROOT, "%S/private/", "%S/"};

    if (str_has_prefix(path, VOLUMES_ROOT)) {
        path += strlen(VOLUMES_ROOT);
        return xasprintf(QUADLET_VOLUME_PREFIX "%.*s", (int)strcspn(path, "/"), path);
    }
    for (size_t i = 0; i < ARRAY_SIZE(roots); i++)
        if (str_has_prefix(path, roots[i]))
            return xstrdup(path + strlen(roots[i]));
    return NULL;
}

/* A word is "PATH" or "PATH:TARGET", perhaps after "-" and "+". */
static void add_opened(struct state_rules *rules, const char *word, const char *name)
{
    _cleanup_(freep) char *path = first_field(word + strspn(word, "-+"));
    _cleanup_(freep) char *expanded = name != NULL ? unit_name_expand(name, path) : xstrdup(path);
    _cleanup_(freep) char *data = state_data_at(expanded);

    if (data != NULL && state_directory_is_valid(data) && rules->opened.count < DATA_NAMES_MAX)
        strlist_add(&rules->opened, data);
}

static void read_opened(struct state_rules *rules, const struct unit_file *file, const char *name)
{
    static const char *const options[] = {"ReadWritePaths", "ReadWriteDirectories", "BindPaths"};

    for (size_t i = 0; i < ARRAY_SIZE(options); i++) {
        _cleanup_(strlist_done) struct strlist words = {0};

        UNIT_OPTION_FOREACH (option, file, "Service", options[i]) {
            if (option->value[0] == '\0')
                strlist_done(&words);
            (void)split_words(option->value, &words);
        }
        for (size_t j = 0; j < words.count; j++)
            add_opened(rules, words.items[j], name);
    }
    add_opened(rules, unit_file_last(file, "Service", "WorkingDirectory"), name);
}

bool state_may_stick(const struct requirements *r)
{
    return r->state.sticky == STICKY_UNSET && !r->global && (!r->job.ends || r->job.remains);
}

bool state_is_sticky_by_volume(const struct requirements *r)
{
    return r->state.has_volume && state_may_stick(r);
}

void state_read_service(struct requirements *r, const struct unit_file *file, const char *name)
{
    struct state_rules *rules = &r->state;

    UNIT_OPTION_FOREACH (option, file, "Service", "StateDirectory")
        read_directories(rules, option->value, name);
    for (size_t i = 0; i < rules->directories.count; i++)
        state_add_data(rules, rules->directories.items[i], true);
    read_opened(rules, file, name);
    rules->follows_setting = (rules->directories.count > 0 || rules->has_others) && state_may_stick(r);
}

void state_rules_done(struct state_rules *rules)
{
    strlist_done(&rules->directories);
    strlist_done(&rules->written);
    strlist_done(&rules->used);
    strlist_done(&rules->opened);
    free(TAKE_PTR(rules->loose));
}
