/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "units/placement.h"

#include <ctype.h>
#include <errno.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "units/notation.h"
#include "units/requirements.h"
#include "units/text.h"

/* ---- parsers ---- */

#define UP_TO(max) " (up to " TEXT_OF_VALUE(max) ", separated by spaces)"

/* Reads KEY=VALUE. A later value replaces that of the same key. */
static bool add_label(struct label_list *labels, size_t max, const char *word)
{
    const char *equals = strchr(word, '=');
    const size_t key_size = equals != NULL ? (size_t)(equals - word) : 0;

    if (key_size == 0 || equals[1] == '\0')
        return false;
    for (size_t i = 0; i < labels->count; i++)
        if (strncmp(labels->items[i].key, word, key_size) == 0 && labels->items[i].key[key_size] == '\0') {
            free(labels->items[i].value);
            labels->items[i].value = xstrdup(equals + 1);
            return true;
        }
    if (labels->count >= max)
        return false;
    GROW(labels->items, labels->capacity, labels->count + 1);
    labels->items[labels->count++] = (struct label){xstrndup(word, key_size), xstrdup(equals + 1)};
    return true;
}

const char *placement_parse_label(struct requirements *r, const char *value)
{
    return add_label(&r->placement.labels, LABELS_MAX, value) ? NULL : "expected KEY=VALUE" UP_TO(LABELS_MAX);
}

/* Whether the first 'size' bytes can be a key of a machine's metadata: "zone,rack" and "disk!" cannot. */
static bool is_key(const char *text, size_t size)
{
    return size > 0 && strcspn(text, ",;|!~<>=") >= size;
}

const char *placement_parse_prefer(struct requirements *r, const char *value)
{
    if (is_key(value, strcspn(value, "=")) && add_label(&r->placement.preferred, PLACEMENT_KEYS_MAX, value))
        return NULL;
    return "expected KEY=VALUE, as in `Prefer=disk=ssd`" UP_TO(PLACEMENT_KEYS_MAX);
}

const char *placement_parse_max_per(struct requirements *r, const char *value)
{
    struct placement_rules *p = &r->placement;
    const char *equals = strrchr(value, '=');
    unsigned count;

    if (equals == NULL || !is_key(value, (size_t)(equals - value)) || p->limit_count >= PLACEMENT_KEYS_MAX ||
        !text_number(equals + 1, value + strlen(value), MAX_PER_MAX, &count) || count == 0)
        return "expected KEY=N, as in `MaxPer=zone=2`" UP_TO(PLACEMENT_KEYS_MAX);
    GROW(p->limits, p->limit_capacity, p->limit_count + 1);
    p->limits[p->limit_count++] =
        (struct max_per){.key = xstrndup(value, (size_t)(equals - value)), .count = count};
    return NULL;
}

static bool add_key(struct strlist *keys, const char *word)
{
    if (!is_key(word, strlen(word)) || keys->count >= PLACEMENT_KEYS_MAX)
        return false;
    if (!strlist_has(keys, word))
        strlist_add(keys, word);
    return true;
}

const char *placement_parse_spread_by(struct requirements *r, const char *value)
{
    if (add_key(&r->placement.spread_by, value))
        return NULL;
    return "expected a metadata key, as in `SpreadBy=zone`" UP_TO(PLACEMENT_KEYS_MAX);
}

const char *placement_parse_gather_by(struct requirements *r, const char *value)
{
    if (add_key(&r->placement.gather_by, value))
        return NULL;
    return "expected a metadata key, as in `GatherBy=zone`" UP_TO(PLACEMENT_KEYS_MAX);
}

const char *placement_parse_scheduler(struct requirements *r, const char *value)
{
    static const char expected[] = "expected a name of up to " TEXT_OF_VALUE(
        SCHEDULER_NAME_MAX) " letters, digits, \"-\", \"_\" and \".\"";

    for (const char *c = value; *c != '\0'; c++)
        if (!isalnum((unsigned char)*c) && strchr("-_.", *c) == NULL)
            return expected;
    free(r->placement.scheduler);
    r->placement.scheduler = xstrdup(value);
    return strlen(value) <= SCHEDULER_NAME_MAX ? NULL : expected;
}

/* ---- the rules as a whole ---- */

void placement_set_job(struct placement_rules *p)
{
    for (size_t i = 0; i < p->limit_count; i++)
        p->limits[i].in_all = streq(p->limits[i].key, "cluster");
}

static void labels_done(struct label_list *labels)
{
    for (size_t i = 0; i < labels->count; i++) {
        free(labels->items[i].key);
        free(labels->items[i].value);
    }
    free(labels->items);
}

void placement_done(struct placement_rules *p)
{
    labels_done(&p->labels);
    labels_done(&p->preferred);
    for (size_t i = 0; i < p->limit_count; i++)
        free(p->limits[i].key);
    free(p->limits);
    strlist_done(&p->spread_by);
    strlist_done(&p->gather_by);
    free(p->scheduler);
    *p = (struct placement_rules){0};
}

bool placement_relates(const struct placement_rules *p)
{
    return p->limit_count > 0 || p->spread_by.count > 0 || p->gather_by.count > 0;
}

bool placement_keeps_apart(const struct placement_rules *p)
{
    for (size_t i = 0; i < p->limit_count; i++)
        if (streq(p->limits[i].key, "machine") && p->limits[i].count == 1)
            return true;
    return false;
}

int placement_check(const struct placement_rules *p, bool global, const struct notation *notation,
                    struct err *err)
{
    const char *option = p->limit_count > 0       ? "MaxPer"
                         : p->spread_by.count > 0 ? "SpreadBy"
                         : p->gather_by.count > 0 ? "GatherBy"
                         : p->preferred.count > 0 ? "Prefer"
                         : p->scheduler != NULL   ? "Scheduler"
                                                  : NULL;

    if (global && option != NULL)
        return err_set(err, -EINVAL, "Global cannot be used with %s: a global unit is on every machine",
                       option);
    for (size_t i = 0; i < p->gather_by.count; i++)
        if (strlist_has(&p->spread_by, p->gather_by.items[i]))
            return notation_refuse(
                notation, err,
                "`GatherBy=%s` cannot be used with `SpreadBy=%s`: all instances have the same value",
                p->gather_by.items[i], p->gather_by.items[i]);
    return 0;
}

const char *label_find(const struct label_list *labels, const char *key)
{
    for (size_t i = 0; i < labels->count; i++)
        if (streq(labels->items[i].key, key))
            return labels->items[i].value;
    return NULL;
}
