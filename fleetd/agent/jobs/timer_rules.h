/* SPDX-License-Identifier: Apache-2.0 */
/* From where a timer goes on when it starts on this host (docs/design/jobs.md, "Timers"). Pure. All times are
 * of wall clocks, in milliseconds since 1970; 0: there is none. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "fleetd/agent/agent.h"

struct timer_start {
    uint64_t hold_ms;  /* The timer starts only after this time; 0: now. */
    uint64_t stamp_ms; /* The time of systemd's stamp file; 0: it stays as it is. */
};

/* 'last' is the timer's last run. If only 'triggered_ms' is set, the timer has not run yet, and goes on from
 * there. */
struct timer_start timer_start_from(const struct agent_timer *last, uint64_t now_ms);

/* Moves the time for the stamp file to the last change of OnCalendar=: a time of the new schedule before that
 * is no missed run. */
uint64_t timer_stamp_for_calendar(uint64_t stamp_ms, uint64_t calendar_ms, uint64_t now_ms);

/* The last run according to the cluster, and according to the stamp file that systemd has left here since the
 * same placement. A stamp in the future is of a wrong clock, and does not count. */
struct agent_timer timer_last_run(const struct agent_timer *cluster, uint64_t stamp_ms, uint64_t now_ms);

/* Whether 'last_trigger_ms', which systemd reports, is a run after 'last'. If so, it is stored in *ret.
 * 'due_ms' is the OnCalendar time that was the next one before. */
bool timer_has_run(const struct agent_timer *last, uint64_t last_trigger_ms, uint64_t due_ms, uint64_t now_ms,
                   struct agent_timer *ret);
