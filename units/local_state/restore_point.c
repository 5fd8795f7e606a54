/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "units/local_state/restore_point.h"

#include <string.h>

#include "base/cleanup.h"
#include "units/notation.h"
#include "units/requirements.h"

/* Those of volumes, of units, and of patterns for units. */
#define WORD_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789:_.-@\\%*?[]!^"

const char *point_parse_wanted(struct requirements *r, const char *value)
{
    r->point.is_wanted = xfleet_is_true(value);
    return r->point.is_wanted || xfleet_is_false(value) ? NULL : "expected yes or no";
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
