/* SPDX-License-Identifier: Apache-2.0 */
/* cat --generated: the unit files that the machines have written for systemd. */
#pragma once

#include "fleetctl/ctl.h"

/* Returns an exit status. */
int generated_units_print(struct ctl *ctl, const struct strlist *args);
