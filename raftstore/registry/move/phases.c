/* SPDX-License-Identifier: Apache-2.0 */
/* What each phase of a move or mirror means (moves.h). */
#include <config.h>

#include <assert.h>

#include "raftstore/registry/move/moves.h"

enum {
    IS_OPEN = 1 << 0,
    IS_UNDER_WAY = 1 << 1,
    AWAITS_INSTALL = 1 << 2,
    AWAITS_COMMIT = 1 << 3,
    IS_MIRROR = 1 << 4,
    IS_IN_USE = 1 << 5,
};

static const struct {
    const char *name;
    unsigned traits;
} phases[MOVE_PHASE_COUNT] = {
    [MOVE_COPYING] = {"copying", IS_OPEN | IS_UNDER_WAY | AWAITS_INSTALL | AWAITS_COMMIT},
    [MOVE_STOPPING] = {"stopping", IS_OPEN | IS_UNDER_WAY | AWAITS_INSTALL | AWAITS_COMMIT},
    [MOVE_INSTALLING] = {"installing", IS_OPEN | IS_UNDER_WAY | AWAITS_INSTALL},
    [MOVE_RETIRING] = {"retiring", IS_OPEN | IS_UNDER_WAY},
    [MOVE_DISCARDING] = {"discarding", IS_OPEN},
    [MOVE_DONE] = {"done", 0},
    [MOVE_FAILED] = {"failed", 0},
    [MOVE_MIRRORING] = {"mirroring", IS_MIRROR | IS_IN_USE},
    [MOVE_REPLACED] = {"replaced", IS_MIRROR | IS_IN_USE},
    [MOVE_OBSOLETE] = {"obsolete", IS_MIRROR},
    [MOVE_KEPT] = {"kept", IS_MIRROR},
};

const char *move_phase_to_string(enum move_phase phase)
{
    assert(phase < MOVE_PHASE_COUNT && phase != MOVE_FORGOTTEN);
    return phases[phase].name;
}

bool move_phase_is_of_mirror(unsigned phase)
{
    return phase >= MOVE_PHASE_COUNT || (phases[phase].traits & IS_MIRROR) != 0;
}

bool move_is_mirror(const struct registry_move *move)
{
    return (phases[move->phase].traits & IS_MIRROR) != 0;
}

bool move_is_open(const struct registry_move *move)
{
    return (phases[move->phase].traits & IS_OPEN) != 0;
}

bool move_awaits_commit(const struct registry_move *move)
{
    return (phases[move->phase].traits & AWAITS_COMMIT) != 0;
}

bool move_awaits_install(const struct registry_move *move)
{
    return (phases[move->phase].traits & AWAITS_INSTALL) != 0;
}

bool move_is_under_way(const struct registry_move *move)
{
    return (phases[move->phase].traits & IS_UNDER_WAY) != 0;
}

bool mirror_is_in_use(const struct registry_move *mirror)
{
    return (phases[mirror->phase].traits & IS_IN_USE) != 0;
}
