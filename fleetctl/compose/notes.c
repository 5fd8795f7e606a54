/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/compose/notes.h"

#include "fleetctl/convert/placeholders.h"
#include "fleetctl/output/output.h"
#include "fleetctl/quadlet/compose_record.h"
#include "units/files/manifest.h"

#define RECORDED_MAX 100u /* Further notes are always new. */
#define SERIAL_MAX   1000000000ul

/* The value of RECORD_NOTES is "SERIAL KEY KEY...". A unit that stays unchanged keeps an older one, so the
 * highest serial counts. */
struct record {
    unsigned long serial;
    const char *keys; /* Each has a blank before it. */
};

static struct record find_newest_record(const struct project *p)
{
    struct record newest = {.keys = ""};

    NAME_MAP_FOREACH (struct draft, d, &p->services) {
        const char *value =
            d->stored != NULL ? unit_file_last(d->stored, XFLEET_SECTION, RECORD_NOTES) : NULL;
        char *keys;
        const unsigned long serial = strtoul(value ?: "", &keys, 10);

        if (serial > newest.serial && serial < SERIAL_MAX)
            newest = (struct record){serial, keys};
    }
    return newest;
}

/* A note stays the same if its line moves, or if the file is named from another directory. */
static const char *key_of(struct project *p, const char *note)
{
    const char *line = strstr(note, ": line "), *text = line != NULL ? strchrnul(line + 1, ':') : note;
    char hash[FILE_HASH_SIZE];

    text = project_strip(p, p->directory, text, "");
    file_hash(text, strlen(text), hash);
    return project_text(p, " %.8s", hash);
}

/* Adds the keys of the notes, and returns how many were not printed. */
static size_t print_notes(struct compose *c, const struct name_set *notes, const char *known,
                          struct strlist *keys)
{
    struct project *p = &c->project;
    size_t withheld = 0;

    NAME_SET_FOREACH (note, notes) {
        const char *text = placeholders_show(p, note->name), *key = key_of(p, text);
        const bool is_omission = name_set_has(&p->omissions, note->name);

        if (!is_omission && keys->count < RECORDED_MAX && !strlist_has(keys, key))
            strlist_add(keys, key);
        if (!is_omission && strstr(known, key) != NULL)
            withheld++;
        else if (notes == &p->remarks)
            print_error("%s", text);
        else
            print_warning("%s", text);
    }
    return withheld;
}

void compose_notes_print(struct compose *c)
{
    struct project *p = &c->project;
    const struct record newest = find_newest_record(p);
    const char *known = c->source.wants_new_notes ? newest.keys : "", *joined;
    _cleanup_(strlist_done) struct strlist keys = {0};
    size_t withheld;

    print_notes(c, &p->remarks, known, &keys);
    withheld = print_notes(c, &p->warnings, known, &keys);
    if (withheld > 0)
        print_error("%zu earlier %s: fleetctl verify %s", withheld,
                    withheld == 1 ? "warning still holds" : "warnings still hold", c->arguments);
    strlist_sort(&keys);
    joined = project_keep(p, strlist_join(&keys, ""));
    if (keys.count > 0 || newest.serial > 0)
        c->notes = project_text(p, "%lu%s", newest.serial + !streq(joined, newest.keys), joined);
}

void compose_notes_record(const struct compose *c, struct unit_file *unit)
{
    if (c->notes != NULL)
        record_add(unit, RECORD_NOTES, c->notes);
}
