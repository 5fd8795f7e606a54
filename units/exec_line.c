/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "units/exec_line.h"

#include <ctype.h>
#include <errno.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/utf8.h"
#include "units/xfleet.h"

/* Appends the percent sign at 'p'. */
static void add_percent(struct strbuf *b, const char *p, bool instance)
{
    strbuf_add(b, instance && p[1] == 'i' ? "%" : "%%");
}

/* Appends a character, or one byte that is no UTF-8. Whatever a unit file or JSON could not carry is
 * escaped. */
static void add_quoted(struct strbuf *b, const char *p, size_t size, uint32_t rune, bool instance)
{
    if (*p == '%')
        add_percent(b, p, instance);
    else if (*p == '"' || *p == '\\')
        strbuf_addf(b, "\\%c", *p);
    else if (*p == '\n')
        strbuf_add(b, "\\n");
    else if (*p == '\t')
        strbuf_add(b, "\\t");
    else if (utf8_is_plain(rune) && (rune != UTF8_ERROR || size > 1))
        strbuf_add_bytes(b, p, size);
    else
        for (size_t i = 0; i < size; i++)
            strbuf_addf(b, "\\x%02x", (unsigned char)p[i]);
}

static bool needs_quotes(const char *word)
{
    static const char plain[] = "0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ%+,-./:=@_";

    return word[0] == '\0' || word[strspn(word, plain)] != '\0';
}

char *exec_line_quote(const char *word, bool instance)
{
    const char *end = word + strlen(word);
    struct strbuf b = {0};
    uint32_t rune;

    if (!needs_quotes(word))
        return exec_line_escape(word, instance);
    strbuf_add(&b, "\"");
    for (size_t size; word < end; word += size) {
        size = utf8_rune(word, end, &rune);
        add_quoted(&b, word, size, rune, instance);
    }
    strbuf_add(&b, "\"");
    return strbuf_take(&b);
}

char *exec_line_escape(const char *value, bool instance)
{
    struct strbuf b = {0};

    for (; *value != '\0'; value++)
        if (*value == '%')
            add_percent(&b, value, instance);
        else
            strbuf_add_bytes(&b, value, 1);
    return strbuf_take(&b);
}

/* systemd would take the first characters for prefixes, and refuses the others (config_parse_exec()). */
static int check_program(const char *program, struct err *err)
{
    if (program[0] == '\0')
        return err_set(err, -EINVAL, "the command is empty");
    if (strchr("-@:+!|", program[0]) != NULL)
        return err_set(err, -EINVAL, "systemd can start \"%s\" only by its full path", program);
    for (const char *p = program; *p != '\0'; p++)
        if ((unsigned char)*p < ' ' || strchr("'\"\\\177", *p) != NULL)
            return err_set(
                err, -EINVAL,
                "systemd starts no program with quotes, backslashes or control characters in its name: "
                "\"%s\"",
                program);
    return 0;
}

int exec_line_new(const struct strlist *command, bool instance, char **ret, struct err *err)
{
    struct strbuf b = {0};
    int r = check_program(command->items[0], err);

    if (r < 0)
        return r;
    strbuf_add(&b, ":"); /* "$" is no variable. */
    for (size_t i = 0; i < command->count; i++) {
        _cleanup_(freep) char *word = exec_line_quote(command->items[i], instance);

        strbuf_addf(&b, "%s%s", i > 0 ? " " : "", word);
    }
    *ret = strbuf_take(&b);
    return 0;
}

bool exec_line_has_separator(const char *command)
{
    char quote = '\0';

    for (const char *p = command; *p != '\0'; p++) {
        if (*p == '\\' && p[1] != '\0' && p[1] != '\n')
            p++;
        else if (quote != '\0' && *p == quote)
            quote = '\0';
        else if (quote == '\0' && (*p == '"' || *p == '\''))
            quote = *p;
        else if (quote == '\0' && isspace((unsigned char)*p) && p[1] == ';' && isspace((unsigned char)p[2]))
            return true;
    }
    return false;
}

bool exec_line_is_privileged(const char *command)
{
    _cleanup_(freep) char *line = xfleet_join_lines(command);

    return memchr(line, '+', strspn(line, "@-:+!|")) != NULL && !exec_line_has_separator(line);
}
