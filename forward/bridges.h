/* SPDX-License-Identifier: Apache-2.0 */
/* Follows fleetd's list of the bridges that lead only to containers (protocol/private_ports.h). */
#pragma once

#include <uv.h>

#include "base/str.h"

struct bridges {
    struct strlist names;
    bool is_known; /* The list has existed. Until then, the kernel keeps that of an earlier run. */
    void (*on_change)(void *data);
    void *data;
    uv_fs_event_t watch;
    uv_timer_t poll;
};

/* Reads the list at once, and calls 'on_change' after each later change. */
void bridges_start(struct bridges *bridges, uv_loop_t *loop, void (*on_change)(void *data), void *data);
