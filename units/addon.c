/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "units/addon.h"

#include "base/alloc.h"
#include "base/cleanup.h"
#include "units/requirements.h"
#include "units/text.h"

#define NAME_CHARACTERS  "abcdefghijklmnopqrstuvwxyz0123456789-"
#define WORD_CHARACTERS  "ABCDEFGHIJKLMNOPQRSTUVWXYZ._+/" NAME_CHARACTERS
#define ADDON_NAME_MAX   32u
#define PROGRAM_LINE_MAX 512u

bool addon_is_name(const char *name)
{
    const size_t size = strspn(name, NAME_CHARACTERS);

    return size > 0 && size <= ADDON_NAME_MAX && name[size] == '\0' && name[0] != '-';
}

const char *addon_parse(struct requirements *r, const char *value)
{
    _cleanup_(strlist_done) struct strlist words = {0};

    xfleet_split_words(value, &words);
    free(TAKE_PTR(r->addon.name));
    if (words.count == 0)
        return NULL;
    if (words.count != 2 || !addon_is_name(words.items[0]) ||
        !text_number(words.items[1], strchr(words.items[1], '\0'), ADDON_VERSION_MAX, &r->addon.version))
        return "expected the name and the version of an add-on, as in `AddOn=publish 1`";
    r->addon.name = xstrdup(words.items[0]);
    return NULL;
}

static bool is_word(const char *word, const char *ends)
{
    const size_t size = strspn(word, WORD_CHARACTERS);

    return size > 0 && word[0] != '-' && word[size] == ends[0];
}

static bool is_program_line(const struct strlist *words)
{
    const char *program = words->items[0];

    for (size_t i = 1; i < words->count; i++) {
        const char *word = words->items[i], *colon = strchr(word, ':');

        if (colon != NULL ? !is_word(word, ":") || !is_word(colon + 1, "") : i > 1 || !is_word(word, ""))
            return false;
    }
    return is_word(program, "") && (program[0] == '/' || strchr(program, '/') == NULL);
}

const char *addon_parse_program(struct requirements *r, const char *value)
{
    _cleanup_(strlist_done) struct strlist words = {0};

    xfleet_split_words(value, &words);
    if (words.count == 0) {
        strlist_done(&r->addon.programs);
        return NULL;
    }
    if (strlen(value) > PROGRAM_LINE_MAX || !is_program_line(&words))
        return "expected one program, and perhaps its packages, as in `RequiresProgram=dig bind9-dnsutils "
               "fedora:bind-utils`";
    if (r->addon.programs.count == PROGRAMS_MAX)
        return "a unit requires at most " TEXT_OF_VALUE(PROGRAMS_MAX) " programs";
    strlist_take(&r->addon.programs, strlist_join(&words, " "));
    return NULL;
}

void addon_rules_done(struct addon_rules *rules)
{
    free(rules->name);
    strlist_done(&rules->programs);
    *rules = (struct addon_rules){0};
}

char *program_name(const char *line)
{
    return xstrndup(line, strcspn(line, " "));
}

char *program_package(const char *line, const char *systems)
{
    _cleanup_(strlist_done) struct strlist words = {0}, ids = {0};

    strlist_add_split(&words, line, ' ');
    strlist_add_split(&ids, systems, ' ');
    for (size_t i = 0; i < ids.count; i++) {
        _cleanup_(freep) char *prefix = xasprintf("%s:", ids.items[i]);

        for (size_t j = 1; j < words.count; j++)
            if (str_has_prefix(words.items[j], prefix))
                return xstrdup(words.items[j] + strlen(prefix));
    }
    if (words.count > 1 && strchr(words.items[1], ':') == NULL)
        return xstrdup(words.items[1]);
    return xstrdup(words.items[0][0] == '/' ? strrchr(words.items[0], '/') + 1 : words.items[0]);
}
