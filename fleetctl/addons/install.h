/* SPDX-License-Identifier: Apache-2.0 */
/* Installs the programs of RequiresProgram=, and opens the ports of add-ons, by a job on each machine on
 * which the units may run. All functions print their progress and errors, and return an enum ctl_exit. */
#pragma once

#include "fleetctl/changes/apply_files.h"

/* The text of install-programs.sh. make generates the definition. */
extern const char addon_install_script[];

int addon_install_files(struct ctl *ctl, const struct apply_files *files);

/* In a firewall that setup knows. Call it after the units have started: until then, another program may have
 * the port. */
int addon_open_ports(struct ctl *ctl, const struct apply_files *files);

/* Installs the programs for the stored units of all add-ons, after a machine has joined. */
int addon_install_stored(struct ctl *ctl);
