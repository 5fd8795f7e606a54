/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "units/selector.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/str.h"
#include "units/name.h"
#include "units/text.h"

/* In a key they are signs of another notation: "app in (a, b)", "app~=a", "app>1". */
#define NOT_IN_KEYS " \t\r\n!=<>~(){}\"',"

static bool is_key(const char *text)
{
    return text[0] != '\0' && strpbrk(text, NOT_IN_KEYS) == NULL;
}

/* Returns the text up to 'end' without the white space around it. The caller owns it. */
static char *trim(const char *text, const char *end)
{
    text_trim(&text, &end);
    return xstrndup(text, (size_t)(end - text));
}

/* Splits a term. Returns false if it is none. */
static bool read_term(const char *text, struct selector_term *ret)
{
    const char *equals = strchr(text, '=');
    const bool negated = equals != NULL ? equals > text && equals[-1] == '!' : text[0] == '!';

    if (equals == NULL) {
        ret->relation = negated ? SELECTOR_IS_ABSENT : SELECTOR_EXISTS;
        ret->key = xstrdup(text + negated);
        return is_key(ret->key);
    }
    ret->relation = negated ? SELECTOR_IS_NOT : SELECTOR_IS;
    ret->key = trim(text, equals - negated);
    equals += !negated && equals[1] == '=';
    ret->value = trim(equals + 1, equals + strlen(equals));
    return is_key(ret->key) && ret->value[0] != '\0';
}

static void term_done(struct selector_term *term)
{
    free(term->key);
    free(term->value);
}

static int add_term(struct selector *s, const char *text, struct err *err)
{
    _cleanup_(term_done) struct selector_term term = {0};

    if (!read_term(text, &term)) {
        _cleanup_(freep) char *quoted = text_quote(text);

        return err_set(err, -EINVAL, "%s is not one of KEY=VALUE, KEY!=VALUE, KEY, !KEY", quoted);
    }
    if (s->count >= SELECTOR_TERMS_MAX)
        return err_set(err, -EINVAL, "there are more than %d conditions for labels", SELECTOR_TERMS_MAX);
    GROW(s->terms, s->capacity, s->count + 1);
    s->terms[s->count++] = term;
    term = (struct selector_term){0};
    return 0;
}

int selector_add(struct selector *s, const char *text, struct err *err)
{
    for (;; text++) {
        const char *end = text + strcspn(text, ",");
        _cleanup_(freep) char *term = trim(text, end);
        int r = add_term(s, term, err);

        text = end;
        if (r < 0 || *text == '\0')
            return r;
    }
}

void selector_done(struct selector *s)
{
    for (size_t i = 0; i < s->count; i++)
        term_done(&s->terms[i]);
    free(s->terms);
    *s = (struct selector){0};
}

static bool term_holds(const struct selector_term *term, const char *value)
{
    const bool varies = value != NULL && unit_name_text_varies(value);

    switch (term->relation) {
    case SELECTOR_IS: return value != NULL && !varies && streq(value, term->value);
    case SELECTOR_IS_NOT: return value == NULL || (!varies && !streq(value, term->value));
    case SELECTOR_EXISTS: return value != NULL;
    case SELECTOR_IS_ABSENT: return value == NULL;
    }
    return false;
}

bool selector_selects(const struct selector *s, selector_find *find, const void *labels)
{
    for (size_t i = 0; i < s->count; i++)
        if (!term_holds(&s->terms[i], find(labels, s->terms[i].key)))
            return false;
    return true;
}

bool selector_can_name(const char *key, const char *value)
{
    return is_key(key) && value[0] != '\0' && value[0] != '=' && strchr(value, ',') == NULL;
}
