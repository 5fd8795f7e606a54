/* SPDX-License-Identifier: Apache-2.0 */
/* Lets a container reach itself at its service's address.
 *
 * With br_netfilter, the bridge itself delivers a translated packet, and by default never through the port
 * that the packet came from. So this sets "hairpin on" for each port of Podman's bridges, as it appears. */
#pragma once

#include <uv.h>

#include "base/err.h"

struct hairpin;

int hairpin_new(uv_loop_t *loop, struct hairpin **ret, struct err *err);
