/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "units/update_policy.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/str.h"
#include "base/times.h"
#include "units/text.h"

#define TEXT_OF(value)    #value
#define VALUE_TEXT(macro) TEXT_OF(macro)
#define COUNT_MAX_TEXT    VALUE_TEXT(UPDATE_COUNT_MAX)

void update_policy_init(struct update_policy *policy)
{
    *policy = (struct update_policy){.parallel = 1, .watch_ms = UPDATE_WATCH_DEFAULT_MS};
}

void update_policy_done(struct update_policy *policy)
{
    free(TAKE_PTR(policy->wrong));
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

static bool read_parallel(struct update_policy *policy, const char *text)
{
    const bool percent = str_has_suffix(text, "%");
    const char *end = text + strlen(text) - percent;

    if (!read_count(text, end, 1, percent ? 100 : UPDATE_COUNT_MAX, &policy->parallel))
        return false;
    policy->percent = percent;
    return true;
}

static bool read_order(struct update_policy *policy, const char *text)
{
    policy->start_first = streq(text, "start-first");
    return policy->start_first || streq(text, "stop-first");
}

static bool read_watch(struct update_policy *policy, const char *text)
{
    return duration_parse(text, &policy->watch_ms, NULL) == 0 && policy->watch_ms <= UPDATE_WATCH_MAX_MS;
}

static bool read_on_failure(struct update_policy *policy, const char *text)
{
    static const char *const words[UPDATE_ON_FAILURE_COUNT] = {
        [UPDATE_ON_FAILURE_PAUSE] = "pause",
        [UPDATE_ON_FAILURE_ROLLBACK] = "rollback",
        [UPDATE_ON_FAILURE_CONTINUE] = "continue",
    };
    const int i = STR_INDEX(words, text);

    policy->on_failure = i >= 0 ? (enum update_on_failure)i : UPDATE_ON_FAILURE_PAUSE;
    return i >= 0;
}

static bool read_canary(struct update_policy *policy, const char *text)
{
    return read_count(text, text + strlen(text), 0, UPDATE_COUNT_MAX, &policy->canary);
}

bool update_policy_read(struct update_policy *policy, enum xfleet_option option, const char *value)
{
    _cleanup_(freep) char *joined = xfleet_join_lines(value);
    static const struct {
        enum xfleet_option option;
        const char *name, *hint;
        bool (*read)(struct update_policy *policy, const char *text);
    } rows[] = {
        {XFLEET_UPDATE_PARALLEL, "UpdateParallel", "a number from 1 to " COUNT_MAX_TEXT ", or 1% to 100%",
         read_parallel},
        {XFLEET_UPDATE_ORDER, "UpdateOrder", "stop-first or start-first", read_order},
        {XFLEET_UPDATE_WATCH, "UpdateWatchSec", "a time up to a day", read_watch},
        {XFLEET_UPDATE_ON_FAILURE, "UpdateOnFailure", "pause, rollback or continue", read_on_failure},
        {XFLEET_UPDATE_CANARY, "UpdateCanary", "a number from 0 to " COUNT_MAX_TEXT, read_canary},
    };

    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        if (rows[i].option != option)
            continue;
        policy->is_set = true;
        if (!rows[i].read(policy, joined) && policy->wrong == NULL) {
            _cleanup_(freep) char *quoted = text_quote(joined);

            policy->wrong = xasprintf("%s=%s: it is %s", rows[i].name, quoted, rows[i].hint);
        }
        return true;
    }
    return false;
}

int update_policy_check(const struct update_policy *policy, struct err *err)
{
    return policy->wrong != NULL ? err_set(err, -EINVAL, "%s", policy->wrong) : 0;
}

unsigned update_policy_parallel(const struct update_policy *policy, unsigned count)
{
    const unsigned n = policy->percent ? count * policy->parallel / 100 : policy->parallel;

    return n > 0 ? n : 1;
}
