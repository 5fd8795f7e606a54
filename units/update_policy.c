/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "units/update_policy.h"

#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/str.h"
#include "base/times.h"
#include "units/requirements.h"
#include "units/text.h"

void update_policy_init(struct update_policy *policy)
{
    /* 'parallel' stays 0, which counts as 1: in a joint update, only a limit that is set binds the peer. */
    *policy = (struct update_policy){.watch_ms = UPDATE_WATCH_DEFAULT_MS};
}

/* Reads a number from 'min' to 'max'. Another text changes nothing. */
static bool read_count(const char *text, const char *end, unsigned min, unsigned max, unsigned *ret)
{
    unsigned n;

    if (!text_number(text, end, max, &n) || n < min)
        return false;
    *ret = n;
    return true;
}

static struct update_policy *set_policy(struct requirements *r)
{
    r->update.is_set = true;
    return &r->update;
}

const char *update_parse_parallel(struct requirements *r, const char *value)
{
    struct update_policy *policy = set_policy(r);
    const bool percent = str_has_suffix(value, "%");
    const char *end = value + strlen(value) - percent;

    if (!read_count(value, end, 1, percent ? 100 : UPDATE_COUNT_MAX, &policy->parallel))
        return "expected a number from 1 to " TEXT_OF_VALUE(UPDATE_COUNT_MAX) ", or 1% to 100%";
    policy->percent = percent;
    return NULL;
}

const char *update_parse_order(struct requirements *r, const char *value)
{
    struct update_policy *policy = set_policy(r);

    policy->start_first = streq(value, "start-first");
    return policy->start_first || streq(value, "stop-first") ? NULL : "expected stop-first or start-first";
}

const char *update_parse_watch(struct requirements *r, const char *value)
{
    struct update_policy *policy = set_policy(r);

    if (duration_parse(value, &policy->watch_ms, NULL) < 0 || policy->watch_ms > UPDATE_WATCH_MAX_MS)
        return "expected a time span of up to one day";
    return NULL;
}

const char *update_parse_on_failure(struct requirements *r, const char *value)
{
    static const char *const words[UPDATE_ON_FAILURE_COUNT] = {
        [UPDATE_ON_FAILURE_PAUSE] = "pause",
        [UPDATE_ON_FAILURE_ROLLBACK] = "rollback",
        [UPDATE_ON_FAILURE_CONTINUE] = "continue",
    };
    const int i = STR_INDEX(words, value);

    set_policy(r)->on_failure = i >= 0 ? (enum update_on_failure)i : UPDATE_ON_FAILURE_PAUSE;
    return i >= 0 ? NULL : "expected pause, rollback or continue";
}

const char *update_parse_fails_on(struct requirements *r, const char *value)
{
    set_policy(r)->fails_on_all = streq(value, "all");
    return r->update.fails_on_all || streq(value, "any") ? NULL : "expected any or all";
}

const char *update_parse_canary(struct requirements *r, const char *value)
{
    if (!read_count(value, value + strlen(value), 0, UPDATE_COUNT_MAX, &set_policy(r)->canary))
        return "expected a number from 0 to " TEXT_OF_VALUE(UPDATE_COUNT_MAX);
    return NULL;
}

unsigned update_policy_parallel(const struct update_policy *policy, unsigned count)
{
    const unsigned n = policy->percent ? count * policy->parallel / 100 : policy->parallel;

    return n > 0 ? n : 1;
}
