/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "dns/known_names.h"

#include <ctype.h>
#include <errno.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "base/name_map.h"
#include "dns/zone.h"

struct name {
    struct record *record; /* NULL: fleetd has not answered yet. */
    uint64_t added_ms, asked_ms;
};

struct known_names {
    char *machine_id;
    struct name_map all; /* Of struct name. */
    uint64_t credit;     /* New names that may come now, in thousandths. */
    uint64_t credit_ms;
};

struct known_names *known_names_new(const char *machine_id)
{
    struct known_names *names = NEW0(struct known_names);

    names->machine_id = xstrdup(machine_id);
    names->credit = KNOWN_NAMES_NEW_BURST * 1000;
    return names;
}

static void name_done(void *value)
{
    const struct name *name = value;

    record_free(name->record);
}

void known_names_free(struct known_names *names)
{
    if (names == NULL)
        return;
    name_map_done(&names->all, name_done);
    free(names->machine_id);
    free(names);
}

static bool may_add(struct known_names *names, uint64_t now)
{
    names->credit += (now - names->credit_ms) * KNOWN_NAMES_NEW_PER_S;
    names->credit_ms = now;
    if (names->credit > KNOWN_NAMES_NEW_BURST * 1000)
        names->credit = KNOWN_NAMES_NEW_BURST * 1000;
    if (names->credit < 1000 || name_map_count(&names->all) >= KNOWN_NAMES_MAX)
        return false;
    names->credit -= 1000;
    return true;
}

int known_names_look_up(struct known_names *names, const char *text, uint64_t now, const struct record **ret,
                        struct strlist *added)
{
    struct name *name = name_map_get(&names->all, text);

    if (name == NULL) {
        if (!may_add(names, now))
            return -ENOSPC;
        name = NAME_MAP_ENSURE(&names->all, text, struct name);
        name->added_ms = now;
        strlist_add(added, text);
    }
    name->asked_ms = now;
    *ret = name->record;
    return 0;
}

uint64_t known_names_age_ms(const struct known_names *names, const char *text, uint64_t now)
{
    struct name *name = name_map_get(&names->all, text);

    return name != NULL ? now - name->added_ms : 0;
}

void known_names_told(struct known_names *names, const Fleet__ServiceRecord *told)
{
    char text[ZONE_NAME_MAX] = "";
    struct name *name;

    for (size_t i = 0; told->name[i] != '\0' && i + 1 < sizeof text; i++)
        text[i] = (char)tolower(told->name[i]);
    name = name_map_get(&names->all, text);
    if (name == NULL)
        return;
    record_free(name->record);
    name->record = record_new(told, names->machine_id);
}

void known_names_list(const struct known_names *names, struct strlist *ret)
{
    NAME_MAP_FOREACH (const struct name, name, &names->all)
        strlist_add(ret, name_map_name(name));
}

void known_names_forget(struct known_names *names, uint64_t now, struct strlist *removed)
{
    NAME_MAP_FOREACH (struct name, name, &names->all) {
        bool exists = name->record != NULL && name->record->told->exists;

        if (now - name->asked_ms < (exists ? KNOWN_NAMES_KEEP_MS : KNOWN_NAMES_KEEP_MISSING))
            continue;
        strlist_add(removed, name_map_name(name));
        name_done(name);
        name_map_remove(&names->all, name);
    }
}
