/* SPDX-License-Identifier: Apache-2.0 */
/* Carries out rolling reboots: gives the scheduler the facts about the voters, sends its orders to the
 * machines, and hands leadership over before this host's turn (fleetd/scheduler/reboots/queue.h). */
#pragma once

struct leader;

/* Called once a second while this host leads. Does nothing while the queue has no open entry. */
void leader_drive_reboots(struct leader *leader);
