/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "units/file.h"

#include <ctype.h>
#include <errno.h>
#include <nettle/sha1.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>

#include "base/alloc.h"
#include "base/hex.h"
#include "base/str.h"
#include "units/text.h"

struct unit_file *unit_file_new(void)
{
    return NEW0(struct unit_file);
}

void unit_option_done(struct unit_option *option)
{
    free(option->section);
    free(option->name);
    free(option->value);
}

void unit_file_free(struct unit_file *file)
{
    if (file == NULL)
        return;
    for (size_t i = 0; i < file->count; i++)
        unit_option_done(&file->options[i]);
    free(file->options);
    free(file);
}

/* Takes ownership of the strings. */
static void take_option(struct unit_file *file, char *section, char *name, char *value, unsigned line)
{
    GROW(file->options, file->capacity, file->count + 1);
    file->options[file->count++] = (struct unit_option){section, name, value, line};
}

void unit_file_add(struct unit_file *file, const char *section, const char *name, const char *value)
{
    take_option(file, xstrdup(section), xstrdup(name), xstrdup(value), 0);
}

void unit_file_remove(struct unit_file *file, const char *section, const char *name)
{
    size_t kept = 0;

    for (size_t i = 0; i < file->count; i++) {
        struct unit_option *option = &file->options[i];

        if (streq(option->section, section) && (name == NULL || streq(option->name, name)))
            unit_option_done(option);
        else
            file->options[kept++] = *option;
    }
    file->count = kept;
}

/* --- Parsing ---
 * The functions read_*() follow the steps of the first fleet's lexer, oddities included
 * (tests/COMPATIBILITY.md, row 2.3). Each moves 'p' past what it has read. 'line' stays where the faulty
 * element begins, for the error message. */

struct lexer {
    const char *p, *end;
    unsigned line; /* Counted from 1. */
    struct unit_file *file;
    struct err *err;
};

struct span {
    const char *start, *end;
};

static int refuse(const struct lexer *lx, int code, const char *why)
{
    return err_set(lx->err, code, "line %u: %s", lx->line, why);
}

/* Reads the rest of the line, without its newline. */
static struct span read_line(struct lexer *lx)
{
    struct span line = {lx->p, memchr(lx->p, '\n', (size_t)(lx->end - lx->p))};

    if (line.end == NULL) {
        line.end = lx->p = lx->end;
    } else {
        lx->p = line.end + 1;
        lx->line++;
    }
    return line;
}

/* Reads the rest of a comment, which goes on at the next line after a backslash. */
static void read_comment(struct lexer *lx)
{
    struct span line;

    do {
        line = read_line(lx);
        if (line.end > line.start && line.end[-1] == ' ')
            line.end--;
    } while (line.end > line.start && line.end[-1] == '\\');
}

/* Skips everything up to the first section's '['. Returns false if there is none. */
static bool read_before_section(struct lexer *lx)
{
    while (lx->p < lx->end) {
        char c = *lx->p++;

        if (c == '[')
            return true;
        if (c == '#' || c == ';')
            read_comment(lx);
        else if (c == '\n')
            lx->line++;
    }
    return false;
}

static int refuse_garbage(const struct lexer *lx, struct span garbage)
{
    _cleanup_(strbuf_done) struct strbuf bytes = {0};

    for (const char *p = garbage.start; p < garbage.end; p++)
        strbuf_addf(&bytes, "%s%d", p > garbage.start ? " " : "", (unsigned char)*p);
    /* The first fleet intended to print the section's name before the colon, but never did. */
    return err_set(lx->err, -EINVAL, "line %u: found garbage after section name : [%s]", lx->line,
                   bytes.text);
}

/* Reads a section's header, from behind its '[' to the end of the line. The caller owns *ret. */
static int read_section(struct lexer *lx, char **ret)
{
    struct span name = {lx->p, memchr(lx->p, ']', (size_t)(lx->end - lx->p))}, rest;
    struct lexer closed = *lx;

    if (name.end == NULL)
        return refuse(lx, -EINVAL, "unable to find end of section");
    if (name.end - name.start >= UNIT_FILE_SECTION_MAX)
        return refuse(lx, -E2BIG, "section name too long (max 2048 bytes)");
    if (memchr(name.start, '\0', (size_t)(name.end - name.start)) != NULL)
        return refuse(lx, -EINVAL, "NUL byte in section name");
    for (const char *p = name.start; p < name.end; p++) /* The name may span lines. */
        closed.line += *p == '\n';
    lx->line = closed.line;
    lx->p = name.end + 1;

    rest = read_line(lx);
    text_trim(&rest.start, &rest.end);
    if (rest.start < rest.end)
        return refuse_garbage(&closed, rest);
    free(*ret);
    *ret = xstrndup(name.start, (size_t)(name.end - name.start));
    return 0;
}

/* Reads an option's name and the '='. The caller owns *ret. */
static int read_name(struct lexer *lx, char **ret)
{
    struct span name = {lx->p, lx->p};

    while (name.end < lx->end && *name.end != '=' && *name.end != '\n' && *name.end != '\r')
        name.end++;
    if (name.end == lx->end)
        return refuse(lx, -EINVAL, "EOF");
    if (*name.end != '=')
        return refuse(lx, -EINVAL, "unexpected newline encountered while parsing option name");
    lx->p = name.end + 1;
    text_trim(&name.start, &name.end);
    if (memchr(name.start, '\0', (size_t)(name.end - name.start)) != NULL)
        return refuse(lx, -EINVAL, "NUL byte in option name");
    *ret = xstrndup(name.start, (size_t)(name.end - name.start));
    return 0;
}

static bool is_blank(struct span line)
{
    text_trim(&line.start, &line.end);
    return line.start == line.end;
}

/* Reads an option's value: the rest of the line, and the next line after each backslash unless that line
 * is blank. Backslashes and newlines between the lines stay in the value, which is trimmed otherwise. The
 * caller owns *ret. */
static int read_value(struct lexer *lx, char **ret)
{
    struct span value = {lx->p, lx->p}, line;
    bool newline = false; /* 'value' ends in a backslash and a newline. */
    const struct lexer start = *lx;
    size_t size;
    char *s;

    for (;;) {
        line = read_line(lx);
        if (is_blank(line))
            break;
        value.end = line.end;
        newline = false;
        if (line.end[-1] != '\\')
            break;
        newline = line.end < lx->end;
        value.end = lx->p;
    }
    text_trim(&value.start, &value.end);
    size = (size_t)(value.end - value.start);
    if (memchr(value.start, '\0', size) != NULL)
        return refuse(&start, -EINVAL, "NUL byte in value");
    s = xmalloc(size + 2);
    memcpy(s, value.start, size);
    memcpy(s + size, newline ? "\n" : "", newline ? 2 : 1);
    *ret = s;
    return 0;
}

static int read_option(struct lexer *lx, const char *section)
{
    _cleanup_(freep) char *name = NULL, *value = NULL;
    const unsigned line = lx->line;
    int r;

    if (lx->file->count >= UNIT_FILE_OPTIONS_MAX)
        return err_set(lx->err, -E2BIG, "line %u: more than %d options", lx->line, UNIT_FILE_OPTIONS_MAX);
    r = read_name(lx, &name);
    if (r < 0)
        return r;
    r = read_value(lx, &value);
    if (r < 0)
        return r;
    take_option(lx->file, xstrdup(section), TAKE_PTR(name), TAKE_PTR(value), line);
    return 0;
}

/* Reads everything after the first '['. */
static int read_sections(struct lexer *lx)
{
    _cleanup_(freep) char *section = NULL;
    int r = read_section(lx, &section);

    while (r >= 0 && lx->p < lx->end) {
        size_t space = text_space(lx->p, lx->end);

        if (space > 0) {
            lx->line += *lx->p == '\n';
            lx->p += space;
        } else if (*lx->p == '[') {
            lx->p++;
            r = read_section(lx, &section);
        } else if (*lx->p == '#' || *lx->p == ';') {
            read_comment(lx);
        } else {
            r = read_option(lx, section);
        }
    }
    return r;
}

int unit_file_parse(const char *text, size_t size, struct unit_file **ret, struct err *err)
{
    _cleanup_(unit_file_freep) struct unit_file *file = unit_file_new();
    struct lexer lx = {.p = text, .end = text + size, .line = 1, .file = file, .err = err};
    int r;

    if (size > UNIT_FILE_SIZE_MAX)
        return err_set(err, -E2BIG, "unit file is larger than %d bytes", UNIT_FILE_SIZE_MAX);
    if (read_before_section(&lx)) {
        r = read_sections(&lx);
        if (r < 0)
            return r;
    }
    *ret = TAKE_PTR(file);
    return 0;
}

bool unit_file_has_long_line(const char *text, size_t size)
{
    const char *start = text;

    for (const char *p = text; p < text + size; p++) {
        if (*p == '\n' || *p == '\r')
            start = p + 1;
        else if (p - start >= UNIT_FILE_OLD_LINE_MAX)
            return true;
    }
    return false;
}

/* --- Serialising --- */

struct entry {
    const struct unit_option *option;
    size_t first; /* The index of the first option in the same section: sections keep the order in which they
                     appear. */
};

static int compare_sections(const void *a, const void *b)
{
    const struct entry *x = a, *y = b;
    int r = strcmp(x->option->section, y->option->section);

    return r != 0 ? r : (x->option > y->option) - (x->option < y->option);
}

static int compare_places(const void *a, const void *b)
{
    const struct entry *x = a, *y = b;

    if (x->first != y->first)
        return x->first < y->first ? -1 : 1;
    return (x->option > y->option) - (x->option < y->option);
}

/* Returns the options in the order of the text. Sorts them, so that no input is slow. The caller owns the
 * result. */
static struct entry *gather_sections(const struct unit_file *file)
{
    struct entry *entries = xcalloc(file->count, sizeof *entries);

    if (file->count == 0)
        return entries;
    for (size_t i = 0; i < file->count; i++)
        entries[i].option = &file->options[i];
    qsort(entries, file->count, sizeof *entries, compare_sections);
    for (size_t i = 0; i < file->count; i++)
        entries[i].first = i > 0 && streq(entries[i].option->section, entries[i - 1].option->section)
                               ? entries[i - 1].first
                               : (size_t)(entries[i].option - file->options);
    qsort(entries, file->count, sizeof *entries, compare_places);
    return entries;
}

static char *serialize(const struct entry *entries, size_t count, size_t *ret_size)
{
    struct strbuf b = {0};

    for (size_t i = 0; i < count; i++) {
        const struct unit_option *option = entries[i].option;

        if (i == 0 || entries[i].first != entries[i - 1].first) {
            strbuf_add(&b, i > 0 ? "\n[" : "[");
            strbuf_add(&b, option->section);
            strbuf_add(&b, "]\n");
        }
        strbuf_add(&b, option->name);
        strbuf_add(&b, "=");
        strbuf_add(&b, option->value);
        strbuf_add(&b, "\n");
    }
    if (ret_size != NULL)
        *ret_size = b.size;
    return strbuf_take(&b);
}

char *unit_file_serialize(const struct unit_file *file, size_t *ret_size)
{
    _cleanup_(freep) struct entry *entries = gather_sections(file);

    return serialize(entries, file->count, ret_size);
}

static bool equal_trimmed(const char *a, const char *b)
{
    const char *a_end = a + strlen(a), *b_end = b + strlen(b);

    text_trim(&a, &a_end);
    text_trim(&b, &b_end);
    return a_end - a == b_end - b && memcmp(a, b, (size_t)(a_end - a)) == 0;
}

/* Whether the option at *entry would be read from the text as 'again'. If its value ends in a backslash,
 * the following options become a part of it; then *entry moves to the last of them. */
static bool reads_as(const struct entry **entry, const struct entry *end, const struct unit_option *again)
{
    const struct entry *first = *entry;
    _cleanup_(strbuf_done) struct strbuf value = {0};

    strbuf_add(&value, first->option->value);
    for (; str_has_suffix(value.text, "\\") && *entry + 1 < end && (*entry)[1].first == first->first;
         ++*entry)
        strbuf_addf(&value, "\n%s=%s", (*entry)[1].option->name, (*entry)[1].option->value);
    return streq(first->option->section, again->section) && equal_trimmed(first->option->name, again->name) &&
           equal_trimmed(value.text, again->value);
}

/* Why 'option' would be read differently from its text. */
static const char *why_changed(const struct unit_option *option)
{
    const char first = option->name[strspn(option->name, " \t")];

    if (strchr(option->section, ']') != NULL)
        return "the section has a \"]\" in its name";
    if (strpbrk(option->name, "=\r\n") != NULL)
        return "it has a \"=\" or a newline in its name";
    if (first == '[' || first == '#' || first == ';')
        return "its name begins like a section or a comment";
    return "its value has a newline that would end it";
}

static int refuse_option(const struct unit_option *option, struct err *err)
{
    return err_set(err, -EINVAL, "option \"%s\" of section \"%s\" cannot be written as one option: %s",
                   option->name, option->section, why_changed(option));
}

/* Whether the value has a carriage return inside. systemd ends a line there, although the first fleet did
 * not: the text after it would be an option of its own, and a backslash before it would join the next
 * line. */
static bool has_inner_return(const char *value)
{
    for (const char *p = value; (p = strchr(p, '\r')) != NULL; p++)
        if (p[strspn(p, " \t\r\n")] != '\0' || (p > value && p[-1] == '\\'))
            return true;
    return false;
}

static int refuse_inner_return(const struct unit_file *file, struct err *err)
{
    for (size_t i = 0; i < file->count; i++)
        if (has_inner_return(file->options[i].value))
            return err_set(err, -EINVAL, "option \"%s\" of section \"%s\" has a carriage return in its value",
                           file->options[i].name, file->options[i].section);
    return 0;
}

/* Whether the line after this option would be joined to its value. systemd skips comments inside a continued
 * value, and takes two backslashes for one. fleet's own parser, which reads [X-Fleet], does neither. Blanks
 * after the backslash do not help: they are lost when the text is parsed and written again. */
static bool joins_next_line(const struct unit_option *option)
{
    const char *start = option->value, *end = start + strlen(start), *line;
    size_t backslashes = 0;

    while ((line = memrchr(start, '\n', (size_t)(end - start))) != NULL) {
        const char first = line[1 + strspn(line + 1, " \t")];

        if (line + 1 + strspn(line + 1, " \t\r") >= end)
            return false; /* An empty line ends the value. */
        if (first != '#' && first != ';')
            break;
        end = line;
    }
    text_trim(&start, &end);
    for (; end > start && end[-1] == '\\'; end--)
        backslashes++;
    return backslashes % 2 == 1 || (backslashes > 0 && streq(option->section, "X-Fleet"));
}

/* Whether the name has the form of systemd's and fleet's options. Another one may be the next argument of a
 * command, such as "--port=80" or "LANG=C", which the first fleet's parser has split off. */
static bool is_option_name(const char *name)
{
    const char *end = name + strlen(name);
    bool has_lower = false;

    text_trim(&name, &end);
    for (const char *p = name; p < end; p++) {
        if (!isalnum((unsigned char)*p))
            return false;
        has_lower = has_lower || islower((unsigned char)*p);
    }
    return has_lower && isupper((unsigned char)name[0]);
}

static int refuse_joined_lines(const struct entry *entries, size_t count, struct err *err)
{
    for (size_t i = 0; i < count; i++) {
        const struct unit_option *option = entries[i].option;

        if (strpbrk(option->section, "\r\n") != NULL)
            return err_set(err, -EINVAL, "the section of option \"%s\" has a newline in its name",
                           option->name);
        if (i + 1 < count && entries[i + 1].first == entries[i].first && joins_next_line(option) &&
            is_option_name(entries[i + 1].option->name))
            return err_set(
                err, -EINVAL,
                "the value of %s= ends in a backslash, so the next option, %s=, would become part of it; "
                "remove the backslash",
                option->name, entries[i + 1].option->name);
    }
    return 0;
}

int unit_file_check(const struct unit_file *file, struct err *err)
{
    _cleanup_(unit_file_freep) struct unit_file *again = NULL;
    _cleanup_(freep) struct entry *entries = NULL;
    _cleanup_(freep) char *text = NULL;
    const struct entry *entry;
    size_t size, count = 0;
    int r;

    if (file->count > UNIT_FILE_OPTIONS_MAX)
        return err_set(err, -E2BIG, "unit file has %zu options, the limit is %d", file->count,
                       UNIT_FILE_OPTIONS_MAX);
    r = refuse_inner_return(file, err);
    if (r < 0)
        return r;
    entries = gather_sections(file);
    text = serialize(entries, file->count, &size);
    r = unit_file_parse(text, size, &again, err);
    if (r < 0)
        return r;
    for (entry = entries; entry < entries + file->count; entry++) {
        const struct unit_option *option = entry->option;

        if (count >= again->count || !reads_as(&entry, entries + file->count, &again->options[count]))
            return refuse_option(option, err);
        count++;
    }
    if (again->count > count)
        return refuse_option(entries[file->count - 1].option, err);
    return refuse_joined_lines(entries, file->count, err);
}

const struct unit_option *unit_file_next(const struct unit_file *file, const char *section, const char *name,
                                         const struct unit_option *after)
{
    for (size_t i = after != NULL ? (size_t)(after - file->options) + 1 : 0; i < file->count; i++)
        if ((name == NULL || streq(file->options[i].name, name)) &&
            (section == NULL || streq(file->options[i].section, section)))
            return &file->options[i];
    return NULL;
}

const char *unit_file_get(const struct unit_file *file, const char *section, const char *name)
{
    const struct unit_option *option = unit_file_next(file, section, name, NULL);

    return option != NULL ? option->value : NULL;
}

const char *unit_file_last(const struct unit_file *file, const char *section, const char *name)
{
    for (size_t i = file->count; i-- > 0;)
        if (streq(file->options[i].section, section) && streq(file->options[i].name, name))
            return file->options[i].value;
    return "";
}

void unit_hash(const char *text, size_t size, char ret[static UNIT_HASH_SIZE])
{
    uint8_t digest[SHA1_DIGEST_SIZE];
    struct sha1_ctx ctx;

    sha1_init(&ctx);
    sha1_update(&ctx, size, (const uint8_t *)text);
    sha1_digest(&ctx, sizeof digest, digest);
    id_to_hex(digest, sizeof digest, ret);
}
