/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "units/warning_list.h"

#include <stdlib.h>

#include "base/alloc.h"
#include "base/str.h"

void unit_warnings_add(struct unit_warnings *w, unsigned line, char *what, char *suggestion)
{
    GROW(w->items, w->capacity, w->count + 1);
    w->items[w->count++] = (struct unit_warning){line, what, suggestion};
}

void unit_warnings_done(struct unit_warnings *warnings)
{
    for (size_t i = 0; i < warnings->count; i++) {
        free(warnings->items[i].what);
        free(warnings->items[i].suggestion);
    }
    free(warnings->items);
    *warnings = (struct unit_warnings){0};
}

char *unit_warning_text(const struct unit_warning *warning)
{
    if (warning->suggestion == NULL)
        return xstrdup(warning->what);
    if (warning->line == 0)
        return xasprintf("%s: %s", warning->what, warning->suggestion);
    return xasprintf("line %u: %s: %s", warning->line, warning->what, warning->suggestion);
}
