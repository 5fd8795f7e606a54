/* SPDX-License-Identifier: Apache-2.0 */
/* Chooses what the rollback of an application changes, and what it leaves. docs/design/releases.md has the
 * rules. Whether the chosen unit files may come back is for the table of checks to say. Pure. */
#pragma once

#include "raftstore/registry/releases/releases.h"
#include "raftstore/registry/successors.h"

enum undo_fate {
    UNDO_GOES_BACK,
    /* The unit stays as it is: */
    UNDO_JOB,         /* An earlier unit file would run it again. */
    UNDO_MISFIT,      /* The earlier unit file is of another form of its service. */
    UNDO_ADDED,       /* A release that is undone has added it. */
    UNDO_REMOVED,     /* One has removed it. */
    UNDO_GONE,        /* It has left the application since, or was created anew. */
    UNDO_ROLLED_BACK, /* The leader has rolled it back. */
    UNDO_UNCHANGED,   /* It has the unit file to which it would return. */
    /* The rollback is refused: */
    UNDO_FORGOTTEN,  /* Its history lacks the revision before the release. */
    UNDO_ALL_FAILED, /* That revision has failed, and the history lacks the healthy one before it. */
};

struct undo_unit {
    const char *name; /* Borrowed until the next command. */
    enum undo_fate fate;
    unsigned release;   /* The first release that has changed it, among those that are undone. */
    unsigned previous;  /* Its revision before that release. */
    enum misfit misfit; /* For UNDO_MISFIT. */
    /* The following fields are for UNDO_GOES_BACK. */
    unsigned from, to;
    bool skips;        /* 'previous' has failed, so 'to' is an earlier revision. */
    unsigned revision; /* The one that the rollback has added. Only undo_recall() sets it. */
};

struct undo {
    unsigned newest;     /* The application's newest release before the rollback. */
    unsigned undoes;     /* The one release that is undone; 0: all after 'returns_to' are. */
    unsigned returns_to; /* 0: the state before the first release. */
    struct undo_unit *units;
    size_t count;
};

void undo_done(struct undo *undo);
size_t undo_count(const struct undo *undo, enum undo_fate fate);

/* 'returns_to' is a release, or 0 for the state before the newest one that is in effect. Fails with -EINVAL
 * if there is no such release. The caller releases *ret, also after a failure. */
int undo_choose(const struct registry *registry, const struct release_list *list, unsigned returns_to,
                struct undo *ret, struct err *err);

/* Refuses a choice that cannot be carried out: -ESTALE. */
int undo_check(const struct registry *registry, const struct release_list *list, const struct undo *undo,
               struct err *err);

/* Refuses a choice that leaves a service of another form on its newer file: -ESTALE. With 'is_forced', it
 * does so only if no other unit goes back. */
int undo_check_whole(const struct undo *undo, bool is_forced, struct err *err);

/* What the rollback with this release has done, as far as the histories still tell. */
void undo_recall(const struct registry *registry, const struct release_list *list,
                 const struct registry_release *rollback, struct undo *ret);

/* Whether undo_check() or undo_check_whole() would refuse the rollback of this release. */
bool undo_is_refused(const struct registry *registry, const struct registry_release *release);

/* What becomes of one unit if only this release is undone. */
struct undo_unit undo_unit_of(const struct registry *registry, const struct registry_release *release,
                              const struct release_unit *entry);

/* The revision that the unit gets by the next rollback of its application that changes it; NULL: none does.
 */
const struct registry_revision *undo_way_back(const struct registry *registry,
                                              const struct registry_unit *unit);
