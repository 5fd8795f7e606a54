/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "protocol/variables_file.h"

#include <stdlib.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "protocol/base64.h"

#define HEADER "# Only root and operators can read this file. "

/* Podman refuses a line of 64 KiB. A multiple of 3, so that only the last line of base64 is padded. */
#define LINE_BYTES_MAX ((size_t)3 * 4096)

static const char *const kind_words[] = {
    [VARIABLES_FILE] = "#file", [VARIABLES_VALUE] = "#value", [VARIABLES_OUTLINE] = "#outline"};

void variables_file_done(struct variables_file *file)
{
    for (size_t i = 0; i < file->count; i++) {
        free(file->entries[i].name);
        free(file->entries[i].text);
    }
    free(file->entries);
    free(file->salt);
    *file = (struct variables_file){0};
}

void variables_file_add(struct variables_file *file, enum variables_kind kind, const char *name,
                        const char *text)
{
    GROW(file->entries, file->capacity, file->count + 1);
    file->entries[file->count++] =
        (struct variables_entry){.kind = kind, .name = xstrdup(name), .text = xstrdup(text)};
}

const char *variables_file_get(const struct variables_file *file, enum variables_kind kind, const char *name)
{
    for (size_t i = 0; i < file->count; i++)
        if (file->entries[i].kind == kind && streq(file->entries[i].name, name))
            return file->entries[i].text;
    return NULL;
}

bool variables_file_is(const void *bytes, size_t size)
{
    return size >= strlen(HEADER) && memcmp(bytes, HEADER, strlen(HEADER)) == 0;
}

/* ---- writing ---- */

static bool fits_on_line(const struct variables_entry *entry)
{
    return entry->kind == VARIABLES_VALUE && strpbrk(entry->text, "\r\n") == NULL &&
           strlen(entry->text) <= LINE_BYTES_MAX;
}

static void add_encoded(struct strbuf *b, const struct variables_entry *entry)
{
    strbuf_addf(b, "%s%s%s\n", kind_words[entry->kind], entry->name[0] != '\0' ? " " : "", entry->name);
    for (const char *rest = entry->text; *rest != '\0';) {
        const size_t size = strnlen(rest, LINE_BYTES_MAX);
        _cleanup_(freep) char *line = base64_from_bytes(rest, size);

        strbuf_addf(b, VARIABLES_ENCODED "%s\n", line);
        rest += size;
    }
}

char *variables_file_encode(const struct variables_file *file)
{
    struct strbuf b = {0};

    strbuf_addf(&b, HEADER "%s\n", file->salt ?: "");
    for (size_t i = 0; i < file->count; i++)
        if (fits_on_line(&file->entries[i]))
            strbuf_addf(&b, "%s=%s\n", file->entries[i].name, file->entries[i].text);
        else
            add_encoded(&b, &file->entries[i]);
    return strbuf_take(&b);
}

/* ---- reading ---- */

struct reader {
    char *rest; /* NULL: the text has ended. */
    unsigned line;
};

static char *next_line(struct reader *reader)
{
    reader->line++;
    return strsep(&reader->rest, "\n");
}

static bool read_encoded(struct reader *reader, struct variables_entry *entry)
{
    _cleanup_(strbuf_done) struct strbuf text = {0};

    while (reader->rest != NULL && str_has_prefix(reader->rest, VARIABLES_ENCODED)) {
        if (!base64_to_bytes(next_line(reader) + strlen(VARIABLES_ENCODED), &text))
            return false;
        entry->first_line = entry->first_line ?: reader->line;
        entry->last_line = reader->line;
    }
    free(entry->text);
    entry->text = strbuf_take(&text);
    return true;
}

static bool read_entry(struct reader *reader, struct variables_file *file)
{
    char *rest = next_line(reader);
    const bool is_encoded = rest[0] == '#';
    const char *word = strsep(&rest, is_encoded ? " " : "=");
    const int kind = is_encoded ? STR_INDEX(kind_words, word) : VARIABLES_VALUE;

    if (kind < 0 || (rest == NULL) != (kind == VARIABLES_FILE))
        return false;
    if (!is_encoded) {
        variables_file_add(file, VARIABLES_VALUE, word, rest);
        return true;
    }
    variables_file_add(file, (enum variables_kind)kind, rest ?: "", "");
    return read_encoded(reader, &file->entries[file->count - 1]);
}

bool variables_file_parse(const char *text, struct variables_file *ret)
{
    _cleanup_(variables_file_done) struct variables_file file = {0};
    _cleanup_(freep) char *copy = xstrdup(text);
    struct reader reader = {.rest = copy};

    if (!variables_file_is(text, strlen(text)) || strlen(text) > VARIABLES_FILE_MAX)
        return false;
    file.salt = xstrdup(next_line(&reader) + strlen(HEADER));
    while (reader.rest != NULL && reader.rest[0] != '\0')
        if (!read_entry(&reader, &file))
            return false;
    *ret = file;
    file = (struct variables_file){0};
    return true;
}
