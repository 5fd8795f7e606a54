/* SPDX-License-Identifier: Apache-2.0 */
/* The insides of the world, shared by its files only. */
#pragma once

#include "tests/unit/support/scheduler-world.h"

/* ---- scheduler-world-machines.c ---- */

struct item *item_get(struct machine *m, const char *unit); /* Added if it is missing. */
void item_remove(struct machine *m, struct item *item);
/* Whether the machine has anything of the unit, or a share on its way assigns it. */
bool may_have(const struct machine *m, const char *unit);
void carry_out_item(struct item *item);

void mail_free(struct mail *mail);
void lose_mail(struct machine *m); /* All messages in both directions. */
void send_mail(struct world *w, struct mail **box, struct mail *mail);
bool mail_arrives(struct world *w, struct machine *m); /* If one is due. */
void receive_share(struct world *w, struct machine *m, const struct mail *mail);

Fleet__UnitReport *report_new(const struct item *item, bool gone, uint64_t shares_taken);
/* Takes ownership of it. */
void deliver_report(struct world *w, struct machine *m, Fleet__UnitReport *report);
void send_report(struct world *w, struct machine *m, const struct item *item, bool gone);
/* Sends a heartbeat that requests a lease, which is granted at once. */
void send_heartbeat(struct world *w, struct machine *m);

/* The machine's agent goes on with its work. Returns whether it did anything. */
bool agent_works(struct world *w, struct machine *m);

/* ---- scheduler-world-effects.c ---- */

void carry_out(struct world *w, struct effects *effects);
void effect_free(struct effect *effect);
void change_machine(struct world *w, Fleet__MachineChange *change);
/* Those who wait for the unit ("": for any unit) read its status. */
void check_status(struct world *w, const char *unit);
