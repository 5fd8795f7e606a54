/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "units/local_state/mirror.h"

#include <errno.h>

#include "base/times.h"
#include "units/notation.h"
#include "units/requirements.h"

#define INTERVAL_MIN_MS 1000u
#define TIME_MAX_MS     (UINT64_C(7) * 24 * 3600 * 1000)

/* An empty value resets the option. */
static bool read_time(const char *value, uint64_t min_ms, uint64_t *ret)
{
    uint64_t ms = 0;
    const bool is_valid = duration_parse(value, &ms, NULL) == 0 && ms >= min_ms && ms <= TIME_MAX_MS;

    *ret = is_valid ? ms : 0;
    return is_valid || value[0] == '\0';
}

const char *mirror_parse_interval(struct requirements *r, const char *value)
{
    return read_time(value, INTERVAL_MIN_MS, &r->mirror.interval_ms)
               ? NULL
               : "expected a time span from one second to one week";
}

const char *mirror_parse_max_loss(struct requirements *r, const char *value)
{
    return read_time(value, 1, &r->mirror.max_loss_ms) ? NULL
                                                       : "expected a time span above 0, up to one week, "
                                                         "because a mirror always lacks the last writes";
}

const char *mirror_parse_delay(struct requirements *r, const char *value)
{
    r->mirror.has_delay = value[0] != '\0';
    return read_time(value, 0, &r->mirror.delay_ms) ? NULL : "expected a time span from 0 to one week";
}

int mirror_check(const struct requirements *r, struct err *err)
{
    const struct mirror_rules *mirror = &r->mirror;

    if (mirror->has_delay && mirror->max_loss_ms == 0)
        return notation_refuse(r->notation, err,
                               "`FailoverDelaySec=` needs `FailoverMaxLossSec=`, which allows the failover");
    if (mirror->max_loss_ms > 0 && mirror->interval_ms == 0)
        return notation_refuse(r->notation, err,
                               "`FailoverMaxLossSec=` needs a mirror: add `MirrorIntervalSec=30s`");
    if (mirror->interval_ms > 0 && (r->global || r->has_machine_id))
        return notation_refuse(r->notation, err,
                               "`MirrorIntervalSec=` cannot be used with `%s=`: the unit can never move",
                               r->global ? "Global" : "MachineID");
    if (mirror->interval_ms > 0 && r->state.sticky == STICKY_NO)
        return notation_refuse(r->notation, err,
                               "`MirrorIntervalSec=` cannot be used with `Sticky=no`: remove one of the two");
    return 0;
}

static uint64_t least_set(uint64_t a, uint64_t b)
{
    return a == 0 || (b != 0 && b < a) ? b : a;
}

void mirror_rules_merge(struct mirror_rules *rules, const struct mirror_rules *other)
{
    rules->interval_ms = least_set(rules->interval_ms, other->interval_ms);
    rules->max_loss_ms = least_set(rules->max_loss_ms, other->max_loss_ms);
    rules->has_delay = rules->has_delay || other->has_delay;
    rules->delay_ms = other->delay_ms > rules->delay_ms ? other->delay_ms : rules->delay_ms;
}

uint64_t mirror_delay_ms(const struct mirror_rules *rules)
{
    return rules->has_delay ? rules->delay_ms : MIRROR_DELAY_DEFAULT_MS;
}
