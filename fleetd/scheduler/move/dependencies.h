/* SPDX-License-Identifier: Apache-2.0 */
/* systemd's dependencies act only within a host, and do not tie units in a move. So a move may stop a unit
 * that stays, or may leave behind a unit without which the moved one cannot start. */
#pragma once

#include "raftstore/registry/move/moves.h"

/* Names a dependency that the move would break, with the remedy; NULL: there is none. The caller owns the
 * text. */
char *move_broken_dependency(const struct registry *registry, const struct move_group *group,
                             const char *from);
