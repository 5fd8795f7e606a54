/* SPDX-License-Identifier: Apache-2.0 */
/* A temporary copy of a log's directory, for reading only. libraft changes a log when it reads it: it closes,
 * renames and truncates segments that a power cut has left open (raft's src/uv_segment.c, uvSegmentLoadOpen).
 * So it reads a view in $TMPDIR or /tmp, with links to the unchanging files (closed segments, snapshots) and
 * copies of the others. These are at most three segments of 8 MiB, mostly holes.
 *
 * The copies may have the authority's key, and some damaged segments make libraft crash
 * (docs/design/consensus.md §6). So a separate process, the janitor, removes the view when this process has
 * finished or died. Both work through the open directory and not by its name, because somebody else may take
 * the name after the removal. */
#pragma once

#include "base/err.h"

struct log_view;

/* Creates a view of 'directory' and starts its janitor. log_view_free() ends both; NULL does nothing. These
 * functions block. */
int log_view_new(const char *directory, struct log_view **ret, struct err *err);
const char *log_view_path(const struct log_view *view); /* The directory for libraft. */
void log_view_free(struct log_view *view);
