/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "dns/known_names.h"

#include <ctype.h>
#include <errno.h>
#include <stdlib.h>
#include <uthash.h>

#include "base/alloc.h"
#include "dns/zone.h"

struct name {
    char *text;
    struct record *record; /* NULL: fleetd has not answered yet. */
    uint64_t added_ms, asked_ms;
    UT_hash_handle hh;
};

struct known_names {
    char *machine_id;
    struct name *all;
    uint64_t credit; /* New names that may come now, in thousandths. */
    uint64_t credit_ms;
};

struct known_names *known_names_new(const char *machine_id)
{
    struct known_names *names = NEW0(struct known_names);

    names->machine_id = xstrdup(machine_id);
    names->credit = KNOWN_NAMES_NEW_BURST * 1000;
    return names;
}

static void forget(struct known_names *names, struct name *name)
{
    HASH_DEL(names->all, name);
    record_free(name->record);
    free(name->text);
    free(name);
}

void known_names_free(struct known_names *names)
{
    struct name *name, *next;

    if (names == NULL)
        return;
    HASH_ITER (hh, names->all, name, next)
        forget(names, name);
    free(names->machine_id);
    free(names);
}

static bool may_add(struct known_names *names, uint64_t now)
{
    names->credit += (now - names->credit_ms) * KNOWN_NAMES_NEW_PER_S;
    names->credit_ms = now;
    if (names->credit > KNOWN_NAMES_NEW_BURST * 1000)
        names->credit = KNOWN_NAMES_NEW_BURST * 1000;
    if (names->credit < 1000 || HASH_COUNT(names->all) >= KNOWN_NAMES_MAX)
        return false;
    names->credit -= 1000;
    return true;
}

int known_names_look_up(struct known_names *names, const char *text, uint64_t now, const struct record **ret,
                        struct strlist *added)
{
    struct name *name;

    HASH_FIND_STR(names->all, text, name);
    if (name == NULL) {
        if (!may_add(names, now))
            return -ENOSPC;
        name = NEW0(struct name);
        name->text = xstrdup(text);
        name->added_ms = now;
        HASH_ADD_KEYPTR(hh, names->all, name->text, strlen(name->text), name);
        strlist_add(added, text);
    }
    name->asked_ms = now;
    *ret = name->record;
    return 0;
}

uint64_t known_names_age_ms(const struct known_names *names, const char *text, uint64_t now)
{
    struct name *name;

    HASH_FIND_STR(names->all, text, name);
    return name != NULL ? now - name->added_ms : 0;
}

void known_names_told(struct known_names *names, const Fleet__ServiceRecord *told)
{
    char text[ZONE_NAME_MAX] = "";
    struct name *name;

    for (size_t i = 0; told->name[i] != '\0' && i + 1 < sizeof text; i++)
        text[i] = (char)tolower(told->name[i]);
    HASH_FIND_STR(names->all, text, name);
    if (name == NULL)
        return;
    record_free(name->record);
    name->record = record_new(told, names->machine_id);
}

void known_names_list(const struct known_names *names, struct strlist *ret)
{
    for (const struct name *name = names->all; name != NULL; name = name->hh.next)
        strlist_add(ret, name->text);
}

void known_names_forget(struct known_names *names, uint64_t now, struct strlist *removed)
{
    struct name *name, *next;

    HASH_ITER (hh, names->all, name, next) {
        bool exists = name->record != NULL && name->record->told->exists;

        if (now - name->asked_ms < (exists ? KNOWN_NAMES_KEEP_MS : KNOWN_NAMES_KEEP_MISSING))
            continue;
        strlist_add(removed, name->text);
        forget(names, name);
    }
}
