/* SPDX-License-Identifier: Apache-2.0 */
/* The names of other projects' services that a service uses on an external network. A container gets its
 * names at its start, and the file does not list them, so they are taken from its variables, commands and
 * files. */
#pragma once

#include "fleetctl/convert/draft.h"

/* Adds their Needs=. Comes after all services have their names. */
void outside_hosts_need(struct draft *d);
