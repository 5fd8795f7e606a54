/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/worker/queries/log_lookup.h"

#include <stdlib.h>
#include <sys/param.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/str.h"
#include "base/times.h"
#include "fleetd/worker/queries/journal_entry.h"

/* Entries on each side. Most originals are near, so the window grows. */
#define REACH_MIN    64
#define REACH_MAX    (LOG_ORIGINALS_MIN / 2)
#define REACH_GROWTH 4
#define WINDOWS_MAX  32
/* journald reads many printed lines at once, but conmon's entries one by one. So an original may be late. */
#define LATE_USEC 300000u

/* What Podman and conmon have logged for a unit around an entry. */
struct log_window {
    char *unit;
    struct log_originals originals;
    bool is_empty;
    bool is_final;                  /* The last search cannot reach further. */
    uint64_t first_usec, last_usec; /* The originals of the entries of this period are known. */
};

/* Returns the value of "NAME=value" if the field has this name; otherwise NULL. */
static const char *value_of(const char *field, size_t size, const char *name)
{
    const size_t name_size = strlen(name);

    if (size <= name_size || field[name_size] != '=' || memcmp(field, name, name_size) != 0)
        return NULL;
    return field + name_size + 1;
}

/* One pass: each search for a field would decompress conmon's long command line again. */
void log_copy_init(struct log_copy *copy, sd_journal *journal)
{
    const void *data;
    size_t size;

    *copy = (struct log_copy){.entry.message = ""};
    SD_JOURNAL_FOREACH_DATA (journal, data, size) {
        const char *end = (const char *)data + size, *value = value_of(data, size, "MESSAGE");

        if (value != NULL && value < end && copy->message == NULL) {
            copy->entry.size = (size_t)(end - value);
            copy->entry.message = copy->message = xmemdup(value, copy->entry.size);
        }
        for (size_t i = 0; i < LOG_FIELD_COUNT; i++) {
            value = value_of(data, size, log_field_names[i]);
            if (value != NULL && copy->fields[i] == NULL)
                copy->entry.fields[i] = copy->fields[i] = xstrndup(value, (size_t)(end - value));
        }
    }
}

void log_copy_done(struct log_copy *copy)
{
    free(copy->message);
    for (size_t i = 0; i < LOG_FIELD_COUNT; i++)
        free(copy->fields[i]);
}

static void forget_windows(struct log_lookup *lookup)
{
    for (size_t i = 0; i < lookup->window_count; i++) {
        free(lookup->windows[i].unit);
        log_originals_done(&lookup->windows[i].originals);
    }
    lookup->window_count = 0;
}

static struct log_window *window_of(struct log_lookup *lookup, const char *unit)
{
    for (size_t i = 0; i < lookup->window_count; i++)
        if (streq(lookup->windows[i].unit, unit))
            return &lookup->windows[i];
    if (lookup->window_count == WINDOWS_MAX)
        forget_windows(lookup);
    GROW(lookup->windows, lookup->window_capacity, lookup->window_count + 1);
    lookup->windows[lookup->window_count] = (struct log_window){.unit = xstrdup(unit)};
    return &lookup->windows[lookup->window_count++];
}

/* Goes to the first entry of the window around 'usec'. Returns how many entries it has before that time. */
static int seek_window(sd_journal *journal, const char *unit, uint64_t usec, int reach)
{
    int r;

    sd_journal_flush_matches(journal);
    r = journal_entry_match_or(journal, "_SYSTEMD_UNIT", unit, "_COMM", "podman");
    if (r >= 0)
        r = journal_entry_match(journal, "_COMM", "conmon");
    if (r >= 0)
        r = sd_journal_seek_realtime_usec(journal, usec);
    return r < 0 ? r : sd_journal_previous_skip(journal, (uint64_t)reach);
}

/* If the journal cannot be read, the window is empty, and the entries are shown. */
static void read_window(sd_journal *journal, struct log_window *window, uint64_t usec, int reach)
{
    const uint64_t settled_usec = wall_ms() * 1000 - LATE_USEC;
    const int before = seek_window(journal, window->unit, usec, reach);
    uint64_t first_usec = 0, last_usec = usec;
    int r = before, count = 0;

    window->originals.is_in_repetition = false; /* It is about the end of the last window. */
    if (before == 0 && sd_journal_seek_head(journal) >= 0)
        r = sd_journal_next(journal);
    for (; r > 0 && count < before + reach; r = sd_journal_next(journal)) {
        _cleanup_(log_copy_done) struct log_copy copy;

        log_copy_init(&copy, journal);
        log_originals_add(&window->originals, &copy.entry);
        count++;
        /* Near the edge of the window, an original may be outside of it. */
        if (before == reach && count == reach / 2)
            sd_journal_get_realtime_usec(journal, &first_usec);
        if (count == before + reach / 2)
            sd_journal_get_realtime_usec(journal, &last_usec);
    }
    window->is_empty = count == 0;
    if (reach == REACH_MAX || (before < reach && r <= 0)) {
        window->first_usec = first_usec;
        window->last_usec = r > 0 ? last_usec : settled_usec;
        window->is_final = true;
    }
}

/* Reads around the entry until its original is found, or the search ends. */
static bool find_original(sd_journal *journal, struct log_window *window, const struct log_entry *entry,
                          uint64_t usec)
{
    window->is_final = false;
    window->first_usec = window->last_usec = 0;
    for (int reach = REACH_MIN; !window->is_final; reach = MIN(reach * REACH_GROWTH, REACH_MAX)) {
        read_window(journal, window, usec, reach);
        if (!log_is_shown(entry, &window->originals))
            return true;
    }
    return false;
}

static bool open_journal(struct log_lookup *lookup)
{
    return lookup->journal != NULL ||
           sd_journal_open_namespace(&lookup->journal, NULL,
                                     SD_JOURNAL_LOCAL_ONLY | SD_JOURNAL_ALL_NAMESPACES) >= 0;
}

bool log_lookup_is_shown(struct log_lookup *lookup, sd_journal *journal, const struct log_entry *entry)
{
    const enum log_kind kind = log_kind_of(entry);
    const char *unit = entry->fields[LOG_FIELD_UNIT];
    struct log_window *window;
    uint64_t usec, now_usec;

    if (kind == LOG_KIND_PLAIN || unit == NULL)
        return log_is_shown(entry, &(struct log_originals){0});
    window = window_of(lookup, unit);
    if (kind != LOG_KIND_PRINTED) {
        log_originals_add(&window->originals, entry);
        return log_is_shown(entry, &window->originals);
    }
    if (!log_is_shown(entry, &window->originals))
        return false;
    if (sd_journal_get_realtime_usec(journal, &usec) < 0 ||
        (usec >= window->first_usec && usec <= window->last_usec))
        return true;
    now_usec = wall_ms() * 1000;
    if (!open_journal(lookup))
        return true;
    if (find_original(lookup->journal, window, entry, usec))
        return false;
    /* A unit without a container has nothing to wait for. Nor has an entry from before a step of the clock.
     */
    if (window->is_empty || usec > now_usec + LATE_USEC) {
        window->last_usec = window->is_empty ? UINT64_MAX : usec;
        return true;
    }
    if (usec + LATE_USEC <= now_usec)
        return true;
    usleep(LATE_USEC);
    return !find_original(lookup->journal, window, entry, usec);
}

void log_lookup_done(struct log_lookup *lookup)
{
    forget_windows(lookup);
    free(lookup->windows);
    sd_journal_close(lookup->journal);
}
