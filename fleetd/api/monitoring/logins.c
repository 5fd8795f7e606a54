/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/api/monitoring/logins.h"

#include <ctype.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/str.h"

#define HIDDEN "***"

/* Returns the size of a quotation that begins after its opening mark. */
static size_t quoted_size(const char *text)
{
    size_t size = 0;

    while (text[size] != '\0' && text[size] != '"')
        size += text[size] == '\\' && text[size + 1] != '\0' ? 2 : 1;
    return size;
}

/* 'rest' is the place in 'text' after a "://". Returns a copy of the URL from there on. */
static char *rest_of_url(const char *text, const char *rest)
{
    const char *begin = rest - strlen("://");

    while (begin > text && (isalnum((unsigned char)begin[-1]) || strchr(":+-.", begin[-1]) != NULL))
        begin--;
    return xstrndup(rest, begin > text && begin[-1] == '"' ? quoted_size(rest) : strcspn(rest, " "));
}

/* Returns the size of the login with which 'rest' begins, or 0. */
static size_t login_size(const char *rest)
{
    const char *mark = rest + strcspn(rest, ":@/?#["), *last_at = strrchr(rest, '@');

    if (*mark != ':' && *mark != '@')
        return 0;
    if (last_at != NULL)
        return (size_t)(last_at - rest);
    /* If no port follows the colon, the URL was cut within its password. */
    return strspn(mark, "0123456789:,.;)>'\"") < strcspn(mark, "/?#") ? strlen(rest) : 0;
}

char *logins_hide(const char *text)
{
    struct strbuf result = {0};
    const char *login = text;
    size_t size = 0;

    for (const char *c = text; *c != '\0';) {
        size_t hidden = 0;

        strbuf_add_bytes(&result, c++, 1);
        if (c - text >= 3 && str_has_prefix(c - 3, "://")) {
            _cleanup_(freep) char *rest = rest_of_url(text, c);

            login = c;
            hidden = size = login_size(rest);
        } else if (c[-1] == '"' && memmem(login, size, c, quoted_size(c)) != NULL)
            hidden = quoted_size(c);
        if (hidden > 0)
            strbuf_add(&result, HIDDEN);
        c += hidden;
    }
    return strbuf_take(&result);
}
