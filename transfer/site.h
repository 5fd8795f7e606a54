/* SPDX-License-Identifier: Apache-2.0 */
/* A site is the place of one state directory or volume on this host. Beside it, a move has a work directory
 * that only root can enter. So each change of a site is one rename:
 *
 *      target:  WORK/partial --> WORK/complete --> the data; anything in its way --> WORK/displaced
 *      source:  the data --> WORK/old; an empty directory of a mirror's home --> WORK/empty
 *
 * The mtime of the source's WORK is the time of the last pass. A later change is only in the old copy. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"
#include "base/str.h"
#include "fleetd/worker/move/progress.h"
#include "transfer/trees/scan.h"

#define SITE_WORK_PREFIX ".fleet-move-"

#define SITE_PARTIAL   "partial"
#define SITE_COMPLETE  "complete"
#define SITE_DISPLACED "displaced"
#define SITE_OLD       "old"
#define SITE_OLD_EMPTY "empty"

struct site {
    const char *name; /* As in struct state_rules. */
    uint64_t move_id;
    bool is_required;
    bool refuses_setuid;           /* Its data must not have privileged files (privileges.h). */
    bool home_lacks_data;          /* Of an old copy: the present home has no data of this name. */
    const struct strlist *units;   /* Those that move. */
    uint64_t mirror_id;            /* MoveTask.mirror_id */
    uint64_t kept_id;              /* fleet-data installs what the restore with this id has kept. */
    const int *shadow;             /* A round sends this directory; NULL: the site has none. */
    const struct strlist *backlog; /* A round sends only these paths (path_list.h); NULL: it compares all. */
    bool is_vouched;               /* The home knows that only its units have removed files (condition.h). */
    bool is_complete;              /* The receiver has all of it. */
    bool needs_both_slots;         /* MoveTask.needs_both_slots */

    const struct strlist *mountpoints; /* From site_ask_mountpoints(); NULL: each search asks Podman. */

    bool is_private;   /* It is the directory of DynamicUser=. */
    bool has_volume;   /* Podman knows the volume. */
    int parent;        /* -1: it does not exist. */
    char *data, *work; /* Relative to 'parent'. */
};

void site_done(struct site *site);
bool site_is_volume(const struct site *site);
/* Puts the name of the site, which may be NULL, before the text of an error. Returns 'code'. */
int site_blame(const struct site *site, int code, struct err *err);

/* Asks Podman in one call where the volumes among these sites are. Appends nothing if one is missing. */
void site_ask_mountpoints(const struct site *sites, size_t count, struct strlist *ret);

/* Locate the site, and return a descriptor: of its data, or of its work directory, which is created. The
 * first returns -ENOENT only if the data may be absent. */
int site_open_source(struct site *site, struct err *err);
int site_open_target(struct site *site, bool is_private, struct err *err);

/* Only locates it. The other place is that of a state directory with or without DynamicUser=. */
int site_find(struct site *site, struct err *err);
int site_find_data(struct site *site, struct err *err); /* Ignores the work directories. */
int site_find_other_place(const struct site *site, struct site *ret, struct err *err);

/* The work directory of the move or mirror 'id' at a site that is located. The second one creates it. */
char *site_work_name(const struct site *site, uint64_t id);
int site_open_work(const struct site *site, uint64_t id, struct err *err);
/* Opens that directory if it has data of which the registry does not know. *ret_entry names the data. */
int site_open_kept(const struct site *site, uint64_t id, const char **ret_entry);
int site_find_work(const struct site *site, uint64_t id); /* -ENOENT: there is none that is root's. */

/* Lets the files of a volume's copy inherit its SELinux label. site_install() labels a state directory. */
void site_label_copy(const struct site *site, int copy);

/* Makes an empty SITE_PARTIAL in the work directory, and returns its descriptor. */
int site_begin_copy(const struct site *site, int work, struct err *err);

/* Opens a directory, but no link. Returns a negative errno without a text. */
int site_open_at(int directory, const char *name);
/* An entry that is no directory, or cannot be read, counts as having some. */
bool site_has_entries(int directory, const char *name);
/* Removes the site if it has no data, so that nothing takes it for the unit's state. A volume that Podman
 * does not remove stays as an empty one. */
int site_remove_if_empty(struct site *site, struct err *err);
int site_refuse_only_copy(struct err *err);

/* Fails if a process that stays on this host could write to 'data'. The first is for running units, and the
 * second for stopped ones. 'until_ms' and 'inodes' are as in users.h. */
int site_check_other_writers(const struct site *site, int data, uint64_t until_ms, struct err *err);
int site_check_writers(int data, const struct stamps *inodes, struct err *err);
/* Records that the last pass begins now. */
void site_note_last_pass(const struct site *site);
uint64_t site_last_pass_ms(const struct site *site); /* By the wall clock; 0: unknown. */

enum site_finding {
    SITE_INSTALLED,
    SITE_HAS_DATA, /* This and the next one: there is no trace of the move. */
    SITE_EMPTY,
};

/* The tasks of protocol/move_task.h. */
int site_check_target(struct site *site, struct err *err);
int site_install(struct site *site, struct err *err); /* Returns an enum site_finding. */
int site_retire(struct site *site, struct err *err);
int site_discard(struct site *site, struct err *err);
int site_undo(struct site *site, struct err *err);
int site_check_old(struct site *site, struct err *err); /* Whether site_purge() would lose no data. */
int site_purge(struct site *site, struct err *err);
