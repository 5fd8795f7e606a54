/* SPDX-License-Identifier: Apache-2.0 */
/* A schedule: a valid one has an hour, and stays the same with a time zone. What cron's syntax is translated
 * to is valid. */
#include <config.h>

#include <assert.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "tests/fuzz/fuzz.h"
#include "units/schedule/calendar.h"
#include "units/schedule/cron.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    _cleanup_(freep) char *text = xstrndup((const char *)data, size), *zoned = xasprintf("%s UTC", text);
    _cleanup_(strlist_done) struct strlist forms = {0};
    struct calendar calendar, other;

    if (calendar_parse(text, &calendar)) {
        assert((calendar.hours & CALENDAR_ALL_HOURS) != 0 && calendar.weekdays != 0);
        assert(calendar.zone[0] != '\0' ||
               (calendar_parse(zoned, &other) && calendar_last_day(&other) == calendar_last_day(&calendar)));
    }
    cron_translate(text, &forms);
    for (size_t i = 0; i < forms.count; i++)
        assert(calendar_parse(forms.items[i], &calendar));
    return 0;
}
