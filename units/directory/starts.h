/* SPDX-License-Identifier: Apache-2.0 */
/* Which units of a set start which others, as far as their files say. A unit that only an event starts must
 * be loaded and not launched, and systemd finds it only on the machine of the unit that starts it. The rules
 * are in docs/design/rollouts.md. Pure. */
#pragma once

#include <stdbool.h>
#include <stddef.h>

#include "base/cleanup.h"
#include "base/str.h"
#include "units/file.h"

struct starts_unit {
    const char *name;
    struct unit_file *file;
    bool is_implicit; /* An instance that has drop-ins but no file: it is started only if a unit names it. */
    /* For the units of starts_find_open(): the file that the cluster has (NULL: none), and its state. */
    struct unit_file *stored;
    bool is_launched;
    /* Results. */
    const char *starter; /* The unit that starts this one on an event; NULL: this one is to be launched. */
    char *added;         /* The [X-Fleet] line that starts_place() has added to 'file', or NULL. */
    char *problem;       /* Why systemd may not find the unit, and what to do; or NULL. */
};

struct starts;

/* Sets 'starter' of all units, and replaces aliases in MachineOf=. They are sorted by name, and borrowed
 * until the result is freed. The caller owns their 'added' and 'problem'. */
struct starts *starts_new(struct starts_unit *const *units, size_t count);
void starts_free(struct starts *starts);
DEFINE_FREEP(struct starts, starts)

/* Adds the names of the units whose 'stored' and 'is_launched' starts_place() reads. */
void starts_find_open(const struct starts *starts, struct strlist *names);

/* Keeps units together with their starters, by adding MachineOf= or Global=yes to their files. Sets 'problem'
 * where that is impossible, would move a running unit, or is not allowed by 'may_add'. */
void starts_place(struct starts *starts, bool may_add);
