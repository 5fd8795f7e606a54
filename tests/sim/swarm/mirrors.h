/* SPDX-License-Identifier: Apache-2.0 */
/* What the simulated hosts keep for mirrors (mirrors.c), as the laws about them see it (law-mirrors.c). */
#pragma once

#include "protocol/move_task.h"
#include "raftstore/registry/move/moves.h"
#include "tests/sim/swarm/stores.h"

/* The complete slot of a mirror on one host (transfer/rounds/slots.h). */
struct slot {
    bool has_copy;
    uint64_t moment_ms; /* In true time: the copy has all that was written until then. */
    /* The note in /run. It counts only in the boot that has written it. */
    uint64_t note_boot, note_clock_ms, note_tag;
    struct stores stores;
};

/* A task of a mirror, or of a move that uses one. */
struct mirror_task {
    enum move_task kind;
    uint64_t move_id, mirror_id, tag;
    const struct sim_host *host;
    uint64_t began_ms;
    const struct sim_host *receiver; /* Of a round, with its clock at 'began_ms'. */
    uint64_t receiver_clock_ms;
    struct stores stores; /* The host's, at 'began_ms'. */
};

/* ---- mirrors.c ---- */

void swarm_slots_begin(void);
struct slot *swarm_slot(uint64_t mirror_id, const char *machine_id);
bool swarm_slot_has_age(uint64_t mirror_id, const char *machine_id);
/* Returns whether the task has succeeded. */
bool swarm_slots_carry_out(const struct mirror_task *task);
char *swarm_slots_reply(const struct mirror_task *task); /* JSON. The caller owns it. */

/* ---- law-mirrors.c ---- */

uint64_t swarm_last_write_ms(const struct sim_host *host,
                             const struct registry_move *move); /* Of ended writers. */
void swarm_mirrors_round_begins(const struct mirror_task *task);
void swarm_mirrors_deletes(const struct mirror_task *task); /* A complete copy. */

/* ---- law-moves.c ---- */

bool swarm_writes(const char *unit, const struct registry_move *move); /* One of its directories. */
bool swarm_is_up(const char *machine_id);
