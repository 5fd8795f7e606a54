/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/convert/redact.h"

#include <ctype.h>

#include "fleetctl/convert/passwords.h"
#include "fleetctl/convert/placeholders.h"

#define LETTERS_AND_DIGITS DIGITS LOWER_CASE "ABCDEFGHIJKLMNOPQRSTUVWXYZ"

#define KEY_SIZE  12u /* So much of a word identifies it, also if a message has cut it. */
#define TOKEN_MIN 16u /* Such a word with a digit may be a token, whatever its variable is called. */
#define RARE_MIN  6u  /* Such a word with a digit is in no message by chance, */
#define LONG_MIN  10u /* and neither is such a word without one. */

struct secret_word {
    const char *variable;
};

/* With 'at', the key holds only for that line. The caller owns it. */
static char *key_of(const struct position *at, const char *word, size_t size)
{
    char *key = xasprintf("%.*s %u %s", (int)(size < KEY_SIZE ? size : KEY_SIZE), word,
                          at != NULL ? at->line : 0, at != NULL ? at->file : "");

    for (char *c = key; *c != ' '; c++)
        *c = (char)tolower((unsigned char)*c);
    return key;
}

void redact_learn(struct project *p, struct position at, const char *name, const char *value)
{
    const bool is_secret = password_is_name(name) || strchr(value, '\n') != NULL;
    size_t size;

    if (matches_any(name, "HOME PWD") || matches_any(value, "0 1 yes no true false") ||
        !project_spend(p, at, strlen(name)))
        return;
    for (const char *c = value; *(c += strcspn(c, LETTERS_AND_DIGITS)) != '\0'; c += size) {
        _cleanup_(freep) char *word = xstrndup(c, size = strspn(c, LETTERS_AND_DIGITS)), *key = NULL;
        const bool has_digit = strpbrk(word, DIGITS) != NULL,
                   is_rare = size >= (has_digit ? RARE_MIN : LONG_MIN);

        if (str_has_prefix(word, PLACEHOLDER_PREFIX) || !(is_secret || (has_digit && size >= TOKEN_MIN)))
            continue;
        key = key_of(is_rare ? NULL : &at, word, size);
        if (name_map_get(&p->secret_words, key) == NULL && project_spend(p, at, strlen(key) + strlen(name)))
            NAME_MAP_ENSURE(&p->secret_words, key, struct secret_word)->variable =
                project_text(p, "%s", name);
    }
}

/* NULL: the word is from no such variable. */
static const char *find_variable(const struct project *p, const struct position *at, const char *word,
                                 size_t size)
{
    _cleanup_(freep) char *anywhere = key_of(NULL, word, size), *here = key_of(at, word, size);
    const struct secret_word *found =
        name_map_get(&p->secret_words, anywhere) ?: name_map_get(&p->secret_words, here);

    return found != NULL ? found->variable : NULL;
}

static const char *redact(struct project *p, const struct position *at, const char *text)
{
    struct strbuf result = {0};
    const char *last = NULL; /* The variable of the previous word. */

    while (*text != '\0') {
        const size_t gap = strcspn(text, LETTERS_AND_DIGITS), size = strspn(text + gap, LETTERS_AND_DIGITS);
        const char *name = size > 0 ? find_variable(p, at, text + gap, size) : NULL;

        if (name == NULL)
            strbuf_add_bytes(&result, text, gap + size);
        else if (last == NULL || !streq(last, name))
            strbuf_addf(&result, "%.*s${%s}", (int)gap, text, name);
        last = name;
        text += gap + size;
    }
    return project_keep(p, strbuf_take(&result));
}

const char *redact_text(struct project *p, const char *text)
{
    return redact(p, NULL, text);
}

void redact_error(struct project *p)
{
    const struct position at = p->error_at;
    const char *text = TAKE_PTR(p->error); /* After an error, nothing would be masked. */
    const char *place;

    if (text == NULL)
        return;
    text = placeholders_show(p, text + strlen(project_where(p, at)) + strlen(": "));
    text = passwords_mask(p, redact(p, &at, text));
    place = redact_text(p, project_where(p, at));
    p->error = project_text(p, "%s: %s", place, text);
}
