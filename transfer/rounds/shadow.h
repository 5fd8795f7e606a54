/* SPDX-License-Identifier: Apache-2.0 */
/* A shadow is a local copy of a directory. Together, the shadows of some units have what a crash of those
 * units would have left at one moment. They are made while the units run, and corrected in a short pause. */
#pragma once

#include "transfer/rounds/roster.h"

/* With fewer entries, a walk costs less than hints and lists. */
#define SHADOW_LARGE_COUNT 2000u

struct shadow {
    const char *name; /* As in struct state_rules. */
    int data, copy;
    const char *roster_path; /* In /run, so after a boot all is compared. NULL: there is no next update. */
    struct roster roster;    /* The caller saves and releases it. */
    bool is_unlisted;        /* A list of paths cannot describe the update. */
};

struct shadow_result {
    uint64_t digest; /* That of a survey at that moment; 0: a later change might not alter it. */
    uint64_t pause_ms;
};

/* Loads the rosters, and walks the data. It needs no 'copy'. The digest identifies the data in this boot. */
int shadows_survey(struct shadow *shadows, size_t count, uint64_t *ret_digest, struct err *err);

/* After a survey. Remove the rosters' files first. Pauses the units for at most 'pause_max_ms'. After an
 * error, the shadows are of no use until the next update. -ENOSPC: the disk is too small for them. */
int shadows_update(struct shadow *shadows, size_t count, const struct strlist *units, uint64_t pause_max_ms,
                   struct shadow_result *ret, struct err *err);

/* After a survey: only the passes that shadows_update() makes before the pause. The copy is of no moment, but
 * a later update with these rosters has little left to do. */
int shadows_approach(struct shadow *shadows, size_t count, struct err *err);

/* After a survey: only the last pass, for data whose units have stopped. No update may follow. */
int shadows_finish(struct shadow *shadows, size_t count, uint64_t max_ms, struct err *err);

/* Walks the copy, and returns whether only updates have changed it. If not, the next one compares all. */
bool shadow_verify(struct shadow *shadow);

/* Adds the paths that the update has touched, as in path_list.h. Returns false if there is no such list. */
bool shadow_list_changes(const struct shadow *shadow, struct strbuf *paths);
