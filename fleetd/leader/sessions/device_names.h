/* SPDX-License-Identifier: Apache-2.0 */
/* Tells the machines which devices to look for. A machine's metadata says which names it has, so the leader
 * remembers nothing. */
#pragma once

#include "fleetd/leader/state.h"

void leader_send_device_names(struct leader *leader);
