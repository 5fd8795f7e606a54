/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "units/reading.h"

#include <ctype.h>
#include <errno.h>
#include <stdbool.h>
#include <string.h>

#include "base/alloc.h"
#include "base/str.h"
#include "units/text.h"
#include "units/xfleet.h"

#define JOIN "\\\n" /* What separates joined lines within a value, as in units/file.h. */

/* --- systemd's reading: follows config_parse() in its src/shared/conf-parser.c step by step --- */

struct reading {
    struct unit_file *file;
    struct unit_warnings notes;
    char *section; /* The current section; NULL: none yet. */
    char *stray;   /* The first option before any section, which never counts; NULL: there was none. */
    unsigned stray_line;
    int result;     /* 0, or -EINVAL if some line cannot be a part of a unit file. */
    struct err err; /* The reason for the first such line. */
};

static bool is_line_end(char c)
{
    return c == '\n' || c == '\r' || c == '\0';
}

/* Reads the next line, without its end: CR, LF, one of each, or NUL. */
static bool next_line(const char **p, const char *end, const char **ret, size_t *ret_size)
{
    const char *start = *p;
    size_t size = 0;

    if (start == end)
        return false;
    while (start + size < end && !is_line_end(start[size]))
        size++;
    *ret = start;
    *ret_size = size;
    *p = start + size;
    if (*p < end)
        ++*p;
    if (*p < end && (*p)[-1] != '\0' && (**p == '\n' || **p == '\r') && **p != (*p)[-1])
        ++*p;
    return true;
}

static size_t count_backslashes(const char *text, size_t size)
{
    size_t count = 0;

    while (count < size && text[size - count - 1] == '\\')
        count++;
    return count;
}

static bool ends_in_open_backslash(const char *text)
{
    return count_backslashes(text, strlen(text)) % 2 == 1;
}

/* The line is invalid. systemd ignores it, or the whole file; the first fleet refused the file. */
static void refuse_line(struct reading *r, unsigned line, const char *why)
{
    if (r->result == 0)
        r->result = err_set(&r->err, -EINVAL, "line %u: %s", line, why);
}

static void read_header(struct reading *r, const char *text, unsigned line)
{
    const char *close = strchr(text, ']');

    if (close == NULL) {
        refuse_line(r, line, "unable to find end of section");
    } else if (close[1] != '\0') {
        refuse_line(r, line, "there is text after the section's \"]\" (a comment needs a line of its own)");
    } else {
        free(r->section);
        r->section = xstrndup(text + 1, (size_t)(close - text - 1));
    }
}

static void refuse_without_equals(struct reading *r, unsigned line)
{
    const struct unit_file *file = r->file;

    if (file->count > 0 && ends_in_open_backslash(file->options[file->count - 1].value))
        refuse_line(
            r, line,
            "unexpected newline encountered while parsing option name: the option before it ends in a "
            "backslash with a space after it, which does not join the lines; remove the space");
    else
        refuse_line(r, line, "unexpected newline encountered while parsing option name");
}

static void read_option(struct reading *r, const char *text, unsigned line)
{
    const char *equals = strchr(text, '='), *start = text, *end = equals;
    _cleanup_(freep) char *name = NULL, *value = NULL;

    if (equals == NULL) {
        refuse_without_equals(r, line);
        return;
    }
    text_trim(&start, &end);
    name = xstrndup(start, (size_t)(end - start));
    start = equals + 1;
    end = start + strlen(start);
    text_trim(&start, &end);
    value = xstrndup(start, (size_t)(end - start));
    unit_file_add(r->file, r->section, name, value);
    r->file->options[r->file->count - 1].line = line;
}

/* Remembers 'text', a line before the first section, if it is an option. */
static void note_stray(struct reading *r, const char *text, unsigned line)
{
    const size_t size = strspn(text, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz");

    if (r->stray != NULL || size == 0 || text[size + strspn(text + size, " \t")] != '=')
        return;
    r->stray = xstrndup(text, size);
    r->stray_line = line;
}

/* Reads lines that were joined. Drops lines at either end that have nothing but a backslash. */
static void read_joined(struct reading *r, const struct strbuf *joined, unsigned line)
{
    const char *start = joined->text, *end = start + joined->size;
    _cleanup_(freep) char *text = NULL;

    text_trim(&start, &end);
    while (end > start && end[-1] == '\\' && *end == '\n') {
        end--;
        text_trim(&start, &end);
    }
    while (end - start >= 2 && strncmp(start, JOIN, strlen(JOIN)) == 0) {
        start += strlen(JOIN);
        text_trim(&start, &end);
    }
    if (r->section == NULL) { /* Text before the first section does not matter, as in units/file.c. */
        note_stray(r, start, line);
        start += strcspn(start, "[#;");
    }
    if (start >= end)
        return;
    text = xstrndup(start, (size_t)(end - start));
    if (text[0] == '[')
        read_header(r, text, line);
    else if (r->section != NULL)
        read_option(r, text, line);
}

/* A comment in the line 'comment' ends in a backslash, so the first fleet skipped the next line. Adds a
 * note if that line was an option: there are more than 'count' options now. */
static void note_comment(struct reading *r, unsigned comment, size_t count)
{
    const struct unit_option *option;

    if (comment == 0 || r->file->count == count)
        return;
    option = &r->file->options[count];
    unit_warnings_add(
        &r->notes, comment,
        xasprintf("this comment ends in a backslash, but line %u, %s=, counts", option->line, option->name),
        xstrdup("remove the backslash: other programs may skip that line"));
}

static void read_lines(struct reading *r, const char *text, size_t size)
{
    const char *end = text + size, *line;
    unsigned number = 0, first = 0, comment = 0; /* Line numbers: of this line, of the first of the joined
                                                    lines, and of a comment that ends in a backslash. */
    struct strbuf joined = {0};
    size_t line_size;

    while (next_line(&text, end, &line, &line_size)) {
        size_t blanks = 0, count = r->file->count;

        number++;
        while (blanks < line_size && strchr(" \t", line[blanks]) != NULL)
            blanks++;
        if (blanks < line_size && strchr("#;", line[blanks]) != NULL) {
            comment = joined.size == 0 && line[line_size - 1] == '\\' ? number : 0;
            continue;
        }
        if (joined.size == 0)
            first = number;
        strbuf_add_bytes(&joined, line, line_size);
        if (count_backslashes(line, line_size) % 2 == 1) {
            strbuf_add(&joined, "\n");
            continue;
        }
        read_joined(r, &joined, first);
        strbuf_done(&joined);
        note_comment(r, comment, count);
        comment = 0;
    }
    if (joined.size > 0)
        read_joined(r, &joined, first);
    strbuf_done(&joined);
}

static void reading_done(struct reading *r)
{
    unit_file_free(r->file);
    unit_warnings_done(&r->notes);
    free(r->section);
    free(r->stray);
}

/* --- Comparing two readings --- */

/* Whether systemd may know the option: its options begin with a capital letter. Others are most likely the
 * rest of a command whose first line was turned into a comment, and systemd ignores them. */
static bool may_be_for_systemd(const struct unit_option *option)
{
    return isupper((unsigned char)option->name[0]) && strpbrk(option->name, " \t/=\"'") == NULL;
}

/* Returns the value with its lines joined, and without a backslash at the end, which escapes nothing
 * there. Several blanks become one, because the indentation of a joined line does not matter. The caller
 * owns it. */
static char *join_value(const char *value)
{
    size_t size = strlen(value) - ends_in_open_backslash(value);
    struct strbuf b = {0};

    for (size_t i = 0; i < size; i++) {
        const bool join = strncmp(value + i, JOIN, strlen(JOIN)) == 0;

        if (!join && strchr(" \t", value[i]) == NULL)
            strbuf_add_bytes(&b, value + i, 1);
        else if (b.size > 0 && b.text[b.size - 1] != ' ')
            strbuf_add(&b, " ");
        i += join;
    }
    if (b.size > 0 && b.text[b.size - 1] == ' ')
        b.text[--b.size] = '\0';
    return strbuf_take(&b);
}

/* Returns the options that count, as a text for comparisons. The caller owns it. */
static char *meaning_of(const struct unit_file *file)
{
    _cleanup_(unit_file_freep) struct unit_file *plain = unit_file_new();

    for (size_t i = 0; i < file->count; i++) {
        const struct unit_option *option = &file->options[i];
        _cleanup_(freep) char *value = join_value(option->value);

        if (may_be_for_systemd(option))
            unit_file_add(plain, option->section, option->name, value);
    }
    return unit_file_serialize(plain, NULL);
}

/* Returns the names of the options that fleet itself reads. The caller owns it. */
static char *own_options_of(const struct unit_file *file)
{
    struct strbuf b = {0};

    for (size_t i = 0; i < file->count; i++) {
        const struct unit_option *option = &file->options[i];

        if (may_be_for_systemd(option) &&
            (streq(option->section, XFLEET_SECTION) || streq(option->section, "Install")))
            strbuf_addf(&b, "[%s]%s\n", option->section, option->name);
    }
    return strbuf_take(&b);
}

/* Whether 'file', when it is stored, means to systemd and to fleet what systemd reads on the disk
 * ('wanted'). */
static bool can_be_stored(const struct unit_file *file, const struct unit_file *wanted)
{
    _cleanup_(freep) char *text = NULL, *meaning = NULL, *own = NULL, *wanted_meaning = meaning_of(wanted),
                          *wanted_own = own_options_of(wanted);
    _cleanup_(reading_done) struct reading again = {.file = unit_file_new()};
    _cleanup_(unit_file_freep) struct unit_file *parsed = NULL;
    size_t size;

    text = unit_file_serialize(file, &size);
    if (unit_file_parse(text, size, &parsed, NULL) < 0)
        return false;
    read_lines(&again, text, size);
    meaning = meaning_of(again.file);
    own = own_options_of(parsed);
    return streq(meaning, wanted_meaning) && streq(own, wanted_own);
}

/* --- Reading a file --- */

static int check_encoding(const char *text, size_t size, struct err *err)
{
    if (size >= 2 && (memcmp(text, "\xff\xfe", 2) == 0 || memcmp(text, "\xfe\xff", 2) == 0 ||
                      text[0] == '\0' || text[1] == '\0'))
        return err_set(err, -EINVAL, "it is encoded in UTF-16: save it as UTF-8");
    return 0;
}

/* Refuses the only thing that a stored text cannot express: a value that ends in a backslash and is
 * followed by another option. */
static int refuse_backslash(const struct unit_file *file, struct err *err)
{
    for (size_t i = 0; i + 1 < file->count; i++) {
        const struct unit_option *option = &file->options[i];

        if (ends_in_open_backslash(option->value))
            return err_set(
                err, -EINVAL,
                "line %u: %s= ends in a backslash with a space after it, which does not join line %u, "
                "%s=: remove the space to join them, or the backslash",
                option->line, option->name, option[1].line, option[1].name);
    }
    return err_set(err, -EINVAL,
                   "systemd and fleet read its backslashes differently: write each option on one line");
}

int unit_file_read(const char *text, size_t size, struct unit_file **ret, struct unit_warnings *notes,
                   struct err *err)
{
    _cleanup_(reading_done) struct reading systemd = {.file = unit_file_new()};
    _cleanup_(unit_file_freep) struct unit_file *file = NULL;
    int r = check_encoding(text, size, err);

    if (r < 0)
        return r;
    r = unit_file_parse(text, size, &file, err);
    /* Options cannot have NUL bytes. Before the first section and in comments they do not matter. */
    if (r == 0 || (r != -E2BIG && memchr(text, '\0', size) == NULL)) {
        read_lines(&systemd, text, size);
        if (r < 0 && systemd.result < 0)
            return err_set(err, systemd.result, "%s", systemd.err.text);
        if (r < 0 || !can_be_stored(file, systemd.file)) {
            if (!can_be_stored(systemd.file, systemd.file))
                return refuse_backslash(systemd.file, err);
            unit_file_free(file);
            file = TAKE_PTR(systemd.file);
            *notes = systemd.notes;
            systemd.notes = (struct unit_warnings){0};
            r = 0;
        }
    }
    if (r < 0)
        return r;
    if (systemd.stray != NULL)
        unit_warnings_add(notes, systemd.stray_line,
                          xasprintf("%s= is before the first section and is ignored", systemd.stray),
                          xstrdup("put it below the header of its section, such as [Service]"));
    *ret = TAKE_PTR(file);
    return 0;
}
