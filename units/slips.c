/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "units/slips.h"

#include "base/alloc.h"
#include "base/str.h"
#include "units/requirements.h"

#define BLANKS       " \t\r"
#define MOVE_COMMENT "put it on a line of its own"

/* Whether one of 'marks' begins a word outside of quotes. In a command, it must be the whole word: "#fff" is
 * an argument. */
static bool has_comment(const char *value, const char *marks, bool is_command)
{
    for (const char *p = value; *p != '\0'; p++) {
        if (*p == '\n' && strspn(p + 1 + strspn(p + 1, BLANKS), "#;") > 0)
            p = strchrnul(p + 1, '\n') - 1;
        else if (*p == '\\' && p[1] != '\0' && p[1] != '\n')
            p++;
        else if ((*p == '"' || *p == '\'') && strchr(p + 1, *p) != NULL)
            for (const char quote = *p++; *p != quote && p[1] != '\0'; p++)
                p += *p == '\\' && p[2] != '\0';
        else if (p > value && strchr(BLANKS, p[-1]) != NULL && strchr(marks, *p) != NULL &&
                 (!is_command || strchr(BLANKS, p[1]) != NULL))
            return true;
    }
    return false;
}

static void check_word(const struct unit_option *option, struct unit_warnings *ret)
{
    static const struct {
        const char *name, *words;
    } rows[] = {
        {"KillMode", "control-group, mixed, process, none"},
        {"Restart", "always, on-failure, on-success, on-abnormal, on-watchdog, on-abort, no"},
        {"Type", "simple, exec, forking, oneshot, dbus, notify, notify-reload, idle"},
    };

    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        _cleanup_(strlist_done) struct strlist words = {0};

        if (!streq(rows[i].name, option->name))
            continue;
        strlist_add_split(&words, rows[i].words, ',');
        if (!strlist_has(&words, option->value))
            unit_warnings_add(ret, option->line,
                              xasprintf("systemd ignores %s=%.100s", option->name, option->value),
                              xasprintf("write one of %s", rows[i].words));
    }
}

void slips_find_in_option(const struct unit_option *option, struct unit_warnings *ret)
{
    /* Free text, and commands for a shell. */
    static const char *const texts[] = {"Description", "HealthCmd", "HealthStartupCmd", "SetCredential",
                                        "StandardInputText"};
    const bool is_command = str_has_prefix(option->name, "Exec");

    if (str_has_prefix(option->section, "X-") || str_has_prefix(option->name, "X-") ||
        STR_INDEX(texts, option->name) >= 0 || reservation_is_limit(option->name))
        return;
    if (has_comment(option->value, is_command ? "#" : "#;", is_command))
        unit_warnings_add(ret, option->line, xasprintf("%s=: the comment is part of the value", option->name),
                          xstrdup(MOVE_COMMENT));
    else if (streq(option->section, "Service") && option->value[0] != '\0' &&
             strchr(option->value, '\n') == NULL)
        check_word(option, ret);
}

void slips_find_in_environment(const char *path, const char *text, bool is_for_podman,
                               struct unit_warnings *ret)
{
    _cleanup_(freep) char *copy = xstrdup(text);
    char *rest = copy, open_quote = '\0';
    unsigned number = 0, found = 0;

    for (const char *line; (line = strsep(&rest, "\n")) != NULL;) {
        const char *name = line + strspn(line, BLANKS), *equals = strchr(line, '='),
                   *value = equals != NULL ? equals + 1 : "";
        const bool is_quoted = value[0] == '"' || value[0] == '\'';
        const struct {
            bool applies;
            const char *what, *remedy;
        } slips[] = {
            {str_has_prefix(name, "export "), "\"export\" is part of the name", "remove that word"},
            {has_comment(value, "#", false), "the comment is part of the value", MOVE_COMMENT},
            {is_quoted && is_for_podman, "for Podman, the quotes are part of the value", "remove them"},
            {value[0] != '\'' && strstr(value, "${") != NULL, "${...} is not replaced",
             "write the value itself"},
        };

        number++;
        if (open_quote != '\0' && strchr(line, open_quote) != NULL) {
            open_quote = '\0';
            continue;
        }
        if (open_quote != '\0' || equals == NULL || name[0] == '#' || name[0] == ';')
            continue;
        if (is_quoted && strchr(value + 1, value[0]) == NULL)
            open_quote = value[0];
        for (unsigned i = 0; i < ARRAY_SIZE(slips); i++)
            if (slips[i].applies && (found & 1u << i) == 0) {
                found |= 1u << i;
                unit_warnings_add(ret, 0,
                                  xasprintf("%s, line %u: %.*s=: %s", path, number, (int)(equals - name),
                                            name, slips[i].what),
                                  xstrdup(slips[i].remedy));
            }
    }
}

/* Returns the end of the value, as systemd.exec(5) reads it. A comment is another slip. */
static const char *skip_value(const char *at, bool *ret_is_joined)
{
    *ret_is_joined = false;
    for (at += strspn(at, BLANKS); *at == '"' || *at == '\'';) {
        const char quote = *at++;
        size_t blanks;

        for (; *at != quote && *at != '\0'; at++)
            at += quote == '"' && *at == '\\' && at[1] != '\0';
        at += *at == quote;
        blanks = strspn(at, BLANKS);
        at += blanks;
        *ret_is_joined |= blanks > 0 && strchr("\n#", *at) == NULL && !str_has_prefix(at, "\\\n");
    }
    for (; *at != '\0' && *at != '\n'; at++)
        at += *at == '\\' && at[1] != '\0';
    return at;
}

void slips_find_joined_words(const char *path, const char *text, struct unit_warnings *ret)
{
    unsigned line = 1;

    for (const char *at = text, *end; *(at += strspn(at, BLANKS)) != '\0'; at = end) {
        const size_t name_size = strcspn(at, "=\n");
        bool is_joined = false;

        if (at[name_size] == '=' && *at != '#' && *at != ';')
            end = skip_value(at + name_size + 1, &is_joined);
        else
            end = strchrnul(at, '\n');
        if (is_joined)
            unit_warnings_add(ret, 0,
                              xasprintf("%s, line %u: %.*s=: systemd drops the blank behind a quote, and so "
                                        "joins two words",
                                        path, line, (int)name_size, at),
                              xstrdup("put one pair of quotes around the whole value"));
        end += *end == '\n';
        for (const char *p = at; p < end; p++)
            line += *p == '\n';
    }
}
