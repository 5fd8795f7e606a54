/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "units/environment.h"

#include <ctype.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/str.h"

/* Reads one word without its quotes (systemd.syntax(7)), and returns the rest of the text. */
static const char *read_word(const char *text, struct strbuf *word)
{
    char quote = '\0';

    for (; *text != '\0' && (quote != '\0' || !isspace((unsigned char)*text)); text++) {
        if (*text == '\\' && text[1] != '\0' && text[1] != '\n')
            strbuf_add_bytes(word, ++text, 1);
        else if (quote == '\0' && (*text == '"' || *text == '\''))
            quote = *text;
        else if (*text == quote)
            quote = '\0';
        else
            strbuf_add_bytes(word, text, 1);
    }
    return *text != '\0' ? text + 1 : text;
}

static void add_names(const char *text, struct strlist *names)
{
    while (*text != '\0') {
        _cleanup_(strbuf_done) struct strbuf word = {0};

        text = read_word(text, &word);
        if (word.size > 0 && strchr(word.text, '=') != NULL)
            strlist_take(names, xstrndup(word.text, strcspn(word.text, "=")));
    }
}

char *environment_defaults(const struct unit_file *file, const char *lines)
{
    _cleanup_(strlist_done) struct strlist own = {0}, all = {0};
    struct strbuf kept = {0};

    UNIT_OPTION_FOREACH (option, file, "Service", "Environment") {
        if (option->value[0] == '\0')
            strlist_done(&own);
        add_names(option->value, &own);
    }
    strlist_add_split(&all, lines, '\n');
    for (size_t i = 0; i < all.count; i++) {
        _cleanup_(freep) char *name = xstrndup(all.items[i], strcspn(all.items[i], "="));

        if (!strlist_has(&own, name))
            strbuf_addf(&kept, "%s\n", all.items[i]);
    }
    return strbuf_take(&kept);
}
