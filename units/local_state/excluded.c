/* SPDX-License-Identifier: Apache-2.0 */
/* What the words of RollbackExclude= name (restore_point.h). */
#include <config.h>

#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "units/local_state/restore_point.h"
#include "units/name.h"
#include "units/requirements.h"

static bool names_data(const char *word)
{
    return word[0] == '/' || str_has_prefix(word, QUADLET_VOLUME_PREFIX);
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
