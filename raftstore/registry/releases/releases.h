/* SPDX-License-Identifier: Apache-2.0 */
/* The record of each application's latest releases (docs/design/releases.md). A release is what one command
 * of a user has changed in the unit files of an application. The record names revisions, and keeps neither
 * their files nor their states: verdict.h and undo.h read those from the units' histories. Pure. */
#pragma once

#include "base/name_map.h"
#include "raftstore/registry/registry.h"

#define RELEASES_MAX     30u  /* For each application. */
#define RELEASE_TEXT_MAX 64u  /* Bytes of a text that a client states, except for its message. */
#define RELEASE_TAG_MAX  128u /* Bytes of an image's tag. */

/* The same numbers as in ReleaseKind. */
enum release_kind {
    RELEASE_APPLY, /* Also any other command that replaces a unit file. */
    RELEASE_IMAGE, /* POST /releases */
    RELEASE_ROLLBACK,
    RELEASE_UNDO, /* The rollback of the application (undo.h). */
    RELEASE_KIND_COUNT,
};

struct release_unit {
    unsigned revision; /* 0: the release has removed the unit. */
    unsigned previous; /* The revision that had brought the unit file before. 0: the unit was added. */
};

struct registry_release {
    uint64_t set;     /* Of its application. */
    unsigned number;  /* From 1, without gaps. */
    uint64_t id;      /* The registry's version after its first request. Its revisions have it, too. */
    uint64_t version; /* The same after its last request; 0: the release is older than the record. */
    uint64_t wall_ms;
    enum release_kind kind;
    unsigned returns_to, undoes; /* As in ReleaseNote. */
    char *user;                  /* As the leader has authenticated it. */
    /* The client has stated the following fields, so they give no right. */
    char *source_id, *login, *commit, *tag, *message;
    bool dirty;
    struct name_map units; /* struct release_unit */
    uint8_t *record;       /* The release as a snapshot record, with the record's length before it. */
    size_t record_size;
};

struct release_list {
    struct registry_release *items; /* The newest one last. There is at least one. */
    size_t count;
};

/* All results are borrowed until the next command. */

/* NULL: the application with this ID has no release. */
const struct release_list *registry_releases(const struct registry *registry, const char *id);
/* Of all applications: a struct release_list for each ID. */
const struct name_map *registry_all_releases(const struct registry *registry);

const struct registry_release *release_list_newest(const struct release_list *list);
const struct registry_release *release_list_find(const struct release_list *list,
                                                 unsigned number); /* Or NULL. */

/* The release that has made the revision; NULL: none has, or the record has forgotten it. */
const struct registry_release *registry_release_of(const struct registry *registry,
                                                   const struct registry_unit *unit,
                                                   const struct registry_revision *revision);

/* The revision that the release has given the unit of this entry; NULL: no history has it any more. */
const struct registry_revision *release_revision(const struct registry *registry,
                                                 const struct registry_release *release,
                                                 const struct release_unit *entry);

/* A restart adds a revision with the same unit file. These two find the ends of such a series. */
const struct registry_revision *revision_first_alike(const struct registry_unit *unit,
                                                     const struct registry_revision *revision);
const struct registry_revision *revision_last_alike(const struct registry_unit *unit,
                                                    const struct registry_revision *revision);

/* Returns the release that has brought the unit's newest file, or NULL. Adds the release's other units that
 * still have its files to 'rest', until that has 'max' items. */
const struct registry_release *registry_release_rest(const struct registry *registry,
                                                     const struct registry_unit *unit, size_t max,
                                                     struct strlist *rest);
