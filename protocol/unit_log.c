/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "protocol/unit_log.h"

#include <stdlib.h>
#include <syslog.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/str.h"

#define KEY_BYTES  256                     /* Two texts are the same if so much of their beginning is. */
#define KEYS_MAX   (4 * LOG_ORIGINALS_MIN) /* In one table. An event has four. */
#define SLOTS      (2 * KEYS_MAX)
#define HEAD_BYTES 512 /* An event names its container within them. */

const char *const log_field_names[LOG_FIELD_COUNT] = {
    [LOG_FIELD_COMM] = "_COMM",
    [LOG_FIELD_CONTAINER_ID] = "CONTAINER_ID",
    [LOG_FIELD_IDENTIFIER] = "SYSLOG_IDENTIFIER",
    [LOG_FIELD_INVOCATION] = "_SYSTEMD_INVOCATION_ID",
    [LOG_FIELD_LINE_BREAK] = "_LINE_BREAK",
    [LOG_FIELD_PARTIAL] = "CONTAINER_PARTIAL_MESSAGE",
    [LOG_FIELD_PRIORITY] = "PRIORITY",
    [LOG_FIELD_UNIT] = "_SYSTEMD_UNIT",
};

static bool has(const struct log_entry *entry, enum log_field field, const char *value)
{
    return entry->fields[field] != NULL && streq(entry->fields[field], value);
}

/* ---- kinds ---- */

static char *head_of(const struct log_entry *entry)
{
    return xstrndup(entry->message, entry->size < HEAD_BYTES ? entry->size : HEAD_BYTES);
}

static const char *after_word(const char *text)
{
    text += strcspn(text, " ");
    return text + strspn(text, " ");
}

/* Returns "container start ID (...)" for "2027-01-05 03:40:15.5 +0000 UTC m=+0.1 container start ID (...)",
 * or NULL for another text. Hosts before 3.3 send no field that marks an event. */
static const char *event_in(const char *text)
{
    static const char *const types[] = {"container ", "image ",  "network ", "pod ",
                                        "secret ",    "system ", "volume "};

    if (strspn(text, "0123456789-") != strlen("2027-01-05"))
        return NULL;
    for (unsigned i = 0; i < 4; i++)
        text = after_word(text);
    if (str_has_prefix(text, "m="))
        text = after_word(text);
    for (size_t i = 0; i < ARRAY_SIZE(types); i++)
        if (str_has_prefix(text, types[i]))
            return text;
    return NULL;
}

static bool is_routine(const struct log_entry *entry)
{
    const bool is_podman = has(entry, LOG_FIELD_IDENTIFIER, "podman");
    _cleanup_(freep) char *head = NULL;

    if (!is_podman && !has(entry, LOG_FIELD_IDENTIFIER, "conmon"))
        return false;
    head = head_of(entry);
    if (is_podman)
        return event_in(head) != NULL;
    /* "conmon ID <nwarn>: Failed to open cgroups file" comes with most containers. Errors have "<error>". */
    return str_has_prefix(head, "conmon ") && str_has_prefix(after_word(after_word(head)), "<n");
}

enum log_kind log_kind_of(const struct log_entry *entry)
{
    /* conmon logs for a container under that container's name. */
    if (entry->fields[LOG_FIELD_CONTAINER_ID] != NULL ||
        (has(entry, LOG_FIELD_COMM, "conmon") && !has(entry, LOG_FIELD_IDENTIFIER, "conmon")))
        return LOG_KIND_CONTAINER;
    if (is_routine(entry))
        return LOG_KIND_ROUTINE;
    /* journald does not learn the name of a process that has ended. */
    if (entry->fields[LOG_FIELD_COMM] == NULL || has(entry, LOG_FIELD_COMM, "podman"))
        return LOG_KIND_PRINTED;
    return LOG_KIND_PLAIN;
}

unsigned log_priority_of(const struct log_entry *entry)
{
    const char *text = entry->fields[LOG_FIELD_PRIORITY];

    if (text == NULL || text[0] < '0' || text[0] > '7')
        return LOG_INFO;
    if (text[0] - '0' == LOG_ERR && log_kind_of(entry) == LOG_KIND_CONTAINER)
        return LOG_INFO;
    return (unsigned)(text[0] - '0');
}

bool log_is_partial(const struct log_entry *entry)
{
    if (entry->fields[LOG_FIELD_CONTAINER_ID] != NULL)
        return has(entry, LOG_FIELD_PARTIAL, "true");
    return log_kind_of(entry) == LOG_KIND_CONTAINER && entry->size > 0 &&
           entry->message[entry->size - 1] != '\n';
}

/* ---- repetitions ---- */

/* FNV-1a. */
static uint64_t hash_bytes(uint64_t hash, const char *bytes, size_t size)
{
    for (size_t i = 0; i < size; i++)
        hash = (hash ^ (unsigned char)bytes[i]) * UINT64_C(0x100000001b3);
    return hash;
}

static bool is_blank(char c)
{
    return c == ' ' || c == '\t' || c == '\r' || c == '\n';
}

/* From a printed line, journald removes a priority such as "<4>", what follows a NUL, and blanks at the end.
 * The key is never 0. */
static uint64_t key_of(const char *scope, const char *text, size_t size)
{
    const uint64_t seed = hash_bytes(UINT64_C(0xcbf29ce484222325), scope, strlen(scope) + 1);

    if (size >= 3 && text[0] == '<' && text[1] >= '0' && text[1] <= '7' && text[2] == '>') {
        text += 3;
        size -= 3;
    }
    size = strnlen(text, size < KEY_BYTES ? size : KEY_BYTES);
    while (size > 0 && is_blank(text[size - 1]))
        size--;
    return hash_bytes(seed, text, size) ?: 1;
}

/* Returns the slot with the key, or the free one where it belongs. */
static size_t slot_of(const uint64_t *table, uint64_t key)
{
    size_t slot = (size_t)((key ^ key >> 32) % SLOTS);

    while (table[slot] != 0 && table[slot] != key)
        slot = (slot + 1) % SLOTS;
    return slot;
}

static bool has_key(const uint64_t *table, uint64_t key)
{
    return table != NULL && table[slot_of(table, key)] == key;
}

static void add_key(struct log_originals *originals, uint64_t key)
{
    if (has_key(originals->newer, key))
        return;
    if (originals->newer == NULL || originals->newer_count == KEYS_MAX) {
        free(originals->older);
        originals->older = originals->newer;
        originals->newer = xcalloc(SLOTS, sizeof *originals->newer);
        originals->newer_count = 0;
    }
    originals->newer[slot_of(originals->newer, key)] = key;
    originals->newer_count++;
}

static const char *unit_of(const struct log_entry *entry)
{
    return entry->fields[LOG_FIELD_UNIT] ?: "";
}

/* journald does not learn the invocation of a process that has ended. */
static const char *run_of(const struct log_entry *entry)
{
    return entry->fields[LOG_FIELD_INVOCATION] ?: unit_of(entry);
}

static void add_text(struct log_originals *originals, const struct log_entry *entry, const char *text,
                     size_t size)
{
    add_key(originals, key_of(run_of(entry), text, size));
    add_key(originals, key_of(unit_of(entry), text, size));
}

/* "podman run -d" and "podman rm" print the ID or the name that the events have. */
static void add_event(struct log_originals *originals, const struct log_entry *entry)
{
    _cleanup_(freep) char *head = head_of(entry);
    const char *event = event_in(head), *id, *name;

    if (event == NULL)
        return;
    id = after_word(after_word(event));
    add_text(originals, entry, id, strcspn(id, " "));
    name = strstr(id, "name=");
    if (name != NULL)
        add_text(originals, entry, name + strlen("name="), strcspn(name + strlen("name="), ",)"));
}

static bool is_repetition(const struct log_entry *entry, const struct log_originals *originals)
{
    const uint64_t key = key_of(run_of(entry), entry->message, entry->size);

    return has_key(originals->newer, key) || has_key(originals->older, key);
}

void log_originals_add(struct log_originals *originals, const struct log_entry *entry)
{
    switch (log_kind_of(entry)) {
    case LOG_KIND_PLAIN: break;
    case LOG_KIND_CONTAINER: add_text(originals, entry, entry->message, entry->size); break;
    case LOG_KIND_ROUTINE: add_event(originals, entry); break;
    case LOG_KIND_PRINTED:
        /* journald cuts a long line at other places than conmon does. */
        if (originals->is_in_repetition)
            add_text(originals, entry, entry->message, entry->size);
        originals->is_in_repetition =
            has(entry, LOG_FIELD_LINE_BREAK, "line-max") && is_repetition(entry, originals);
        break;
    }
}

void log_originals_done(struct log_originals *originals)
{
    free(originals->newer);
    free(originals->older);
    *originals = (struct log_originals){0};
}

bool log_is_shown(const struct log_entry *entry, const struct log_originals *originals)
{
    const enum log_kind kind = log_kind_of(entry);

    if (kind == LOG_KIND_PRINTED)
        return !is_repetition(entry, originals);
    return kind != LOG_KIND_ROUTINE;
}
