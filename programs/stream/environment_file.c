/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "programs/stream/environment_file.h"

#define BLANKS " \t\r"

/* Both return the text behind what they have read. */
static const char *read_quoted(const char *at, struct strbuf *to)
{
    const char quote = *at++;

    for (; *at != '\0' && *at != quote; at++) {
        const bool is_escape =
            quote == '"' && *at == '\\' && at[1] != '\0' && strchr("\"\\`$\n", at[1]) != NULL;

        at += is_escape;
        if (!is_escape || *at != '\n')
            strbuf_add_bytes(to, at, 1);
    }
    return *at == quote ? at + 1 : at;
}

static const char *read_value(const char *at, struct strbuf *to)
{
    size_t size; /* Without blanks at the end. */

    for (at += strspn(at, BLANKS); *at == '"' || *at == '\''; at += strspn(at, BLANKS))
        at = read_quoted(at, to);
    for (size = to->size; *at != '\0' && *at != '\n'; at++) {
        const bool is_escape = *at == '\\' && at[1] != '\0';

        at += is_escape;
        if (*at != '\n')
            strbuf_add_bytes(to, at, 1);
        if (is_escape || strchr(BLANKS, *at) == NULL)
            size = to->size;
    }
    to->text[size] = '\0';
    return at;
}

void environment_file_parse(const char *text, struct strlist *variables)
{
    for (const char *at = text; *at != '\0'; at += strcspn(at, "\n")) {
        const char *name = at + strspn(at, BLANKS "\n");
        const size_t size = strcspn(name, BLANKS "\n=#;");
        struct strbuf variable = {0};

        at = name + size + strspn(name + size, BLANKS);
        if (size == 0 || *at != '=')
            continue;
        strbuf_addf(&variable, "%.*s=", (int)size, name);
        at = read_value(at + 1, &variable);
        strlist_take(variables, strbuf_take(&variable));
    }
}
