/* SPDX-License-Identifier: Apache-2.0 */
/* A machine without a vote that sends whatever it likes (sim-liar.c), and the runs that show that the other
 * machines do not suffer from it (sim-liar-run.c). */
#pragma once

#include "tests/sim/sim.h"

/* Replaces the fleetd of a member by the liar, until sim_liar_end(). */
void sim_liar_begin(struct sim_host *host);
void sim_liar_end(void);

/* Runs the seed. Returns false if a law was broken; sim.fault names it. */
bool sim_liar_run(uint64_t seed);
/* Called for each line of a journal. */
void sim_law_logged(void);
