/* SPDX-License-Identifier: Apache-2.0 */
/* A machine without a vote that sends whatever it likes (sim-liar.c), and the runs that show that the other
 * machines do not suffer from it (sim-liar-run.c). */
#pragma once

#include "tests/sim/sim.h"

/* Replaces the fleetd of a member by the liar, until sim_liar_end(). */
void sim_liar_begin(struct sim_host *host);
/* Whether an honest host has dialled the liar for this purpose. */
bool sim_liar_was_dialled(Fleet__Purpose purpose);
/* Fails the run if the liar has left out a field of its messages, or was not dialled for each purpose. */
void sim_liar_end(void);
/* Falsifies the liar's greeting, which is valid until its next message. */
void sim_liar_greets(Fleet__Hello *hello);
/* The liar's packed Welcome to a host that has dialled it. The caller owns the bytes. */
uint8_t *sim_liar_welcomes(Fleet__Purpose purpose, size_t *ret_size);
/* NULL: there is none. It also listens at every address that is no host's. */
struct sim_host *sim_liar(void);

/* Runs the seed. Returns false if a law was broken; sim.fault names it. */
bool sim_liar_run(uint64_t seed);
/* Called for each line of a journal. */
void sim_law_logged(void);
