/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/worker/usage/disk_uses.h"

#include <sys/param.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/parse.h"
#include "units/local_state/rules.h"

#define NOTABLE_DIVISOR 100u /* A smaller part of the used space is not worth a word. */

/* In the work directories of transfer/site.h. */
#define MIRROR_COPIES "/.fleet-move-*/[01] /.fleet-move-*/shadow"
#define KEPT_COPIES   "/.fleet-move-*/old /.fleet-move-*/displaced /.fleet-move-*/complete"

/* Subvolumes and overlays of one disk share only its size. The files of an overlay may have another device
 * than their directories, so "du -x" would skip them. */
#define SCRIPT_HEAD                                                                                   \
    "sum() {\n"                                                                                       \
    "    for path; do\n"                                                                              \
    "        [ \"$(stat -fc %b -- \"$path\")\" = \"$blocks\" ] && find -H \"$path\" -xdev ! -type d " \
    "-print0\n"                                                                                       \
    "    done | du -0c -B1 --files0-from=- | tail -zn1 | tr '\\0' '\\n'\n"                            \
    "} 2>/dev/null\n"

/* The id of a restore point has 13 digits, unlike that of a move. With DynamicUser=, the path is a link. */
#define SIZES_SCRIPT_HEAD                                                                                  \
    "id=?????????????\n"                                                                                   \
    "size() {\n"                                                                                           \
    "    du -0 -sxD -B1 -- \"$1\"\n"                                                                       \
    "    real=$(readlink -f -- \"${1%/_data}\")\n"                                                         \
    "    for copy in \"${real%/*}\"/.fleet-move-$id-\"${real##*/}\"/complete; do\n"                        \
    "        [ ! -d \"$copy\" ] || printf '+%s\\t%s\\0' \"$(du -sx -B1 -- \"$copy\" | cut -f1)\" \"$1\"\n" \
    "    done\n"                                                                                           \
    "} 2>/dev/null\n"

static void use_done(struct disk_use *use)
{
    free(use->unit);
    strlist_done(&use->words);
}

static void keep_first(struct disk_uses *uses, size_t count)
{
    while (uses->count > count)
        use_done(&uses->items[--uses->count]);
}

void disk_uses_done(struct disk_uses *uses)
{
    keep_first(uses, 0);
    free(uses->items);
    *uses = (struct disk_uses){0};
}

/* Borrowed until the next call. */
static struct disk_use *get(struct disk_uses *uses, enum disk_use_kind kind, const char *unit)
{
    for (size_t i = 0; i < uses->count; i++)
        if (uses->items[i].kind == kind && streq(uses->items[i].unit, unit))
            return &uses->items[i];
    GROW(uses->items, uses->capacity, uses->count + 1);
    uses->items[uses->count] = (struct disk_use){.kind = kind, .unit = xstrdup(unit)};
    return &uses->items[uses->count++];
}

/* 'pattern' is left to the shell. The caller owns the word. */
static char *word_of(const char *path, const char *pattern)
{
    struct strbuf word = {0};

    strbuf_add(&word, "'");
    for (const char *c = path; *c != '\0'; c++)
        strbuf_add(&word, *c == '\'' ? "'\\''" : (char[]){*c, '\0'});
    strbuf_addf(&word, "'%s", pattern);
    return strbuf_take(&word);
}

static void add(struct disk_uses *uses, enum disk_use_kind kind, const char *unit, const char *path,
                const char *pattern)
{
    _cleanup_(freep) char *word = word_of(path, pattern);

    for (size_t i = 0; i < uses->count; i++)
        if (strlist_has(&uses->items[i].words, word))
            return;
    strlist_take(&get(uses, kind, unit)->words, TAKE_PTR(word));
}

static void add_patterns(struct disk_uses *uses, enum disk_use_kind kind, const char *path,
                         const char *patterns)
{
    _cleanup_(strlist_done) struct strlist list = {0};

    strlist_add_split(&list, patterns, ' ');
    for (size_t i = 0; i < list.count; i++)
        add(uses, kind, "", path, list.items[i]);
}

static void add_copies(struct disk_uses *uses, const char *parent)
{
    add_patterns(uses, DISK_USE_MIRRORS, parent, MIRROR_COPIES);
    add_patterns(uses, DISK_USE_KEPT, parent, KEPT_COPIES);
}

void disk_uses_add_host(struct disk_uses *uses, const char *data_directory, const char *graph_root)
{
    _cleanup_(freep) char *volumes = xasprintf("%s/volumes", graph_root);

    add(uses, DISK_USE_FILE_STORE, "", data_directory, "/file-store");
    add(uses, DISK_USE_UNIT_FILES, "", "/var/lib/fleet-files", "");
    add_patterns(uses, DISK_USE_IMAGES, graph_root, "/overlay /vfs /btrfs");
    add(uses, DISK_USE_JOURNAL, "", "/var/log/journal", "");
    add_copies(uses, "/var/lib");
    add_copies(uses, STATE_PRIVATE_ROOT);
    add_copies(uses, volumes);
}

void disk_uses_add_unit(struct disk_uses *uses, const char *unit, const struct strlist *paths)
{
    for (size_t i = 0; i < paths->count; i++) {
        const char *path = paths->items[i];
        _cleanup_(freep) char *parent = xstrndup(path, (size_t)(strrchr(path, '/') - path));

        add(uses, DISK_USE_DATA, unit, path, "");
        add_copies(uses, parent);
    }
}

char *disk_uses_script(const struct disk_uses *uses, const char *path)
{
    _cleanup_(freep) char *word = word_of(path, "");
    struct strbuf script = {0};

    strbuf_add(&script, SCRIPT_HEAD);
    strbuf_addf(&script, "blocks=$(stat -fc %%b -- %s)\n", word);
    for (size_t i = 0; i < uses->count; i++) {
        _cleanup_(freep) char *words = strlist_join(&uses->items[i].words, " ");

        strbuf_addf(&script, "sum %s\n", words);
    }
    return strbuf_take(&script);
}

char *disk_sizes_script(const struct strlist *paths)
{
    struct strbuf script = {0};

    strbuf_add(&script, SIZES_SCRIPT_HEAD);
    for (size_t i = 0; i < paths->count; i++) {
        _cleanup_(freep) char *word = word_of(paths->items[i], "");

        strbuf_addf(&script, "size %s\n", word);
    }
    return strbuf_take(&script);
}

static int compare_largest_first(const void *left, const void *right)
{
    const struct disk_use *a = left, *b = right;

    return a->bytes > b->bytes ? -1 : a->bytes < b->bytes;
}

void disk_uses_read(struct disk_uses *uses, const char *output, uint64_t used_bytes)
{
    uint64_t rest = used_bytes;
    size_t count = 0;

    for (size_t i = 0; i < uses->count; i++) {
        if (parse_uint64_prefix(&output, 0, UINT64_MAX, &uses->items[i].bytes) < 0 ||
            strchr(output, '\n') == NULL) {
            keep_first(uses, 0);
            return;
        }
        output = strchr(output, '\n') + 1;
        rest -= MIN(rest, uses->items[i].bytes);
    }
    get(uses, DISK_USE_OTHER, "")->bytes = rest;
    qsort(uses->items, uses->count, sizeof *uses->items, compare_largest_first);
    while (count < MIN(uses->count, DISK_USES_MAX) && uses->items[count].bytes > used_bytes / NOTABLE_DIVISOR)
        count++;
    keep_first(uses, count);
}
