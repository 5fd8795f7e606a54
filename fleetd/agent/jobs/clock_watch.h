/* SPDX-License-Identifier: Apache-2.0 */
/* Tells when somebody sets this host's wall clock (timerfd_create(2), TFD_TIMER_CANCEL_ON_SET). */
#pragma once

#include <uv.h>

struct clock_watch;

/* 'on_set' is called from the loop. If the kernel cannot tell, it never is: the journal says so. */
struct clock_watch *clock_watch_new(uv_loop_t *loop, void (*on_set)(void *data), void *data);

/* 'done' is called from the loop when the watch is freed. */
void clock_watch_close(struct clock_watch *watch, void (*done)(void *data), void *data);
