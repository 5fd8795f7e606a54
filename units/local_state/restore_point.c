/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "units/local_state/restore_point.h"

#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "units/name.h"
#include "units/notation.h"
#include "units/requirements.h"

/* Those of volumes, of units, and of patterns for units. */
#define WORD_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789:_.-@\\%*?[]!^"

const char *point_parse_wanted(struct requirements *r, const char *value)
{
    r->point.is_wanted = xfleet_is_true(value);
    return r->point.is_wanted || xfleet_is_false(value) ? NULL : "expected yes or no";
}

static bool names_data(const char *word)
{
    return word[0] == '/' || str_has_prefix(word, QUADLET_VOLUME_PREFIX);
}

/* An empty value resets the option. */
const char *point_parse_excluded(struct requirements *r, const char *value)
{
    _cleanup_(strlist_done) struct strlist words = {0};

    xfleet_split_words(value, &words);
    if (words.count == 0)
        strlist_done(&r->point.excluded);
    for (size_t i = 0; i < words.count; i++) {
        const char *word = words.items[i];

        if (streq(word, "/") || streq(word, QUADLET_VOLUME_PREFIX) ||
            (word[0] != '/' && word[strspn(word, WORD_CHARACTERS)] != '\0'))
            return "expected volumes, directories or units, as in `RollbackExclude=volume:media "
                   "/var/lib/thumbnails cache`";
        strlist_add(&r->point.excluded, word);
    }
    return NULL;
}

int point_rules_check(const struct requirements *r, struct err *err)
{
    if (!r->point.is_wanted)
        return 0;
    if (r->update.start_first)
        return notation_refuse(r->notation, err,
                               "`RollbackWithState=yes` stops the application for each update, so it cannot "
                               "be used with `UpdateOrder=start-first`: remove one of the two");
    if (r->update.canary > 0)
        return notation_refuse(r->notation, err,
                               "`RollbackWithState=yes` updates all instances at once, so it cannot be used "
                               "with `UpdateCanary=`: remove one of the two");
    return 0;
}

static bool covers_data(const char *word, const char *data)
{
    _cleanup_(freep) char *path = xstrndup(word, strlen(word) - str_has_suffix(word, "/"));
    _cleanup_(freep) char *name = state_data_at(path) ?: xstrdup(path);

    return state_is_within_any(data, &(struct strlist){.items = &name, .count = 1});
}

/* "cache" names cache.service, and the instances of cache@.service. */
static bool covers_unit(const char *word, const char *unit)
{
    _cleanup_(freep) char *stem = xstrndup(unit, (size_t)(strrchr(unit, '.') - unit)),
                          *prefix = xstrndup(stem, strcspn(stem, "@")), *template = unit_name_template(unit);

    return requirements_glob(word, unit) || requirements_glob(word, stem) || streq(word, prefix) ||
           (template != NULL && streq(word, template));
}

bool point_word_excludes(const char *word, const char *unit, const char *data)
{
    return names_data(word) ? covers_data(word, data) : covers_unit(word, unit);
}

bool point_words_exclude(const struct strlist *words, const char *unit, const char *data)
{
    for (size_t i = 0; i < words->count; i++)
        if (point_word_excludes(words->items[i], unit, data))
            return true;
    return false;
}
