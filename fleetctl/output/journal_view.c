/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/output/journal_view.h"

#include <assert.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/str.h"
#include "fleetctl/client/api.h"
#include "fleetctl/output/journal_line.h"
#include "protocol/log_text.h"

struct line {
    const json_t *entry; /* Its first piece. */
    struct strbuf bytes;
    unsigned priority, piece_count;
};

struct lines {
    struct line *items;
    size_t count, capacity;
    json_t *unfinished; /* A stream of a container -> the index of its line. */
};

void journal_view_done(struct journal_view *view)
{
    log_originals_done(&view->originals);
}

/* The result borrows from 'json' and 'bytes'. */
static struct log_entry read_entry(const json_t *json, struct strbuf *bytes)
{
    struct log_entry entry = {0};

    journal_line_add_field(json, "MESSAGE", bytes);
    entry.message = bytes->text ?: "";
    entry.size = bytes->size;
    for (size_t i = 0; i < LOG_FIELD_COUNT; i++)
        entry.fields[i] = json_string_value(json_object_get(json, log_field_names[i]));
    return entry;
}

bool journal_view_is_partial(const json_t *json)
{
    _cleanup_(strbuf_done) struct strbuf bytes = {0};
    const struct log_entry entry = read_entry(json, &bytes);

    return log_is_partial(&entry);
}

bool journal_view_may_begin_in_line(const json_t *entries)
{
    JSON_FOREACH (json, entries) {
        _cleanup_(strbuf_done) struct strbuf bytes = {0};
        const struct log_entry entry = read_entry(json, &bytes);

        if (log_kind_of(&entry) == LOG_KIND_CONTAINER)
            return entry.fields[LOG_FIELD_CONTAINER_ID] == NULL;
    }
    return false;
}

static bool is_selected(const struct journal_view *view, const struct log_entry *entry)
{
    const bool has_priority = view->priorities == 0 || (view->priorities & 1u << log_priority_of(entry)) != 0;

    /* The hosts have chosen the other entries correctly. */
    if (!has_priority && log_kind_of(entry) == LOG_KIND_CONTAINER)
        return false;
    return view->is_raw || view->shows_routine || log_is_shown(entry, &view->originals);
}

/* conmon is one process for each container, and gives its two streams different priorities. */
static char *stream_of(const json_t *json)
{
    return xasprintf("%s %s %s", ctl_api_text(json, "_MACHINE_ID"), ctl_api_text(json, "_PID"),
                     ctl_api_text(json, "PRIORITY"));
}

static void add_piece(struct lines *lines, const json_t *json, const struct log_entry *entry, bool may_join)
{
    _cleanup_(freep) char *stream =
        may_join && log_kind_of(entry) == LOG_KIND_CONTAINER ? stream_of(json) : NULL;
    const json_t *known = stream != NULL ? json_object_get(lines->unfinished, stream) : NULL;
    const size_t index = known != NULL ? (size_t)json_integer_value(known) : lines->count;
    struct line *line;

    if (known == NULL) {
        GROW(lines->items, lines->capacity, lines->count + 1);
        lines->items[lines->count++] = (struct line){.entry = json, .priority = log_priority_of(entry)};
    }
    assert(lines->items != NULL && index < lines->count);
    line = &lines->items[index];
    strbuf_add_bytes(&line->bytes, entry->message, entry->size);
    line->piece_count++;
    if (stream == NULL)
        return;
    if (log_is_partial(entry) && line->piece_count < UNIT_LOG_PIECES_MAX)
        json_object_set_new(lines->unfinished, stream, json_integer((json_int_t)index));
    else
        json_object_del(lines->unfinished, stream);
}

static json_t *line_json(const struct journal_view *view, const struct line *line)
{
    json_t *json = json_copy((json_t *)line->entry);
    _cleanup_(freep) char *text = NULL;

    if (view->is_raw)
        return json;
    text = log_text(line->bytes.text ?: "", line->bytes.size, view->keeps_colours);
    if (json_object_get(json, "MESSAGE") != NULL)
        json_object_set_new(json, "MESSAGE", json_string(text));
    json_object_set_new(json, "PRIORITY", json_sprintf("%u", line->priority));
    return json;
}

json_t *journal_view_lines(struct journal_view *view, const json_t *entries)
{
    struct lines lines = {.unfinished = json_object()};
    json_t *result = json_array();
    size_t noted = 0;

    for (size_t i = 0; i < json_array_size(entries); i++) {
        _cleanup_(strbuf_done) struct strbuf bytes = {0};
        const json_t *json = json_array_get(entries, i);
        const struct log_entry entry = read_entry(json, &bytes);

        /* An original may come after its repetition. */
        for (; noted < json_array_size(entries) && noted < i + LOG_ORIGINALS_MIN / 2; noted++) {
            _cleanup_(strbuf_done) struct strbuf later_bytes = {0};
            const struct log_entry later = read_entry(json_array_get(entries, noted), &later_bytes);

            log_originals_add(&view->originals, &later);
        }
        if (is_selected(view, &entry))
            add_piece(&lines, json, &entry, !view->is_raw && !view->has_gaps);
    }
    for (size_t i = 0; i < lines.count; i++) {
        json_array_append_new(result, line_json(view, &lines.items[i]));
        strbuf_done(&lines.items[i].bytes);
    }
    free(lines.items);
    json_decref(lines.unfinished);
    return result;
}

void journal_view_print(const json_t *entries, size_t most)
{
    _cleanup_(journal_view_done) struct journal_view view = {.keeps_colours = true};
    _cleanup_(json_decrefp) json_t *lines = journal_view_lines(&view, entries);
    const size_t count = json_array_size(lines);

    for (size_t i = count > most ? count - most : 0; i < count; i++)
        journal_line_print(json_array_get(lines, i), OUTPUT_SHORT, false);
}
