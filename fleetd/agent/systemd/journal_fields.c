/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/systemd/journal_fields.h"

#include <string.h>

#include <systemd/sd-id128.h>

#include "base/alloc.h"
#include "base/utf8.h"
#include "protocol/log_text.h"

char *journal_field_text(sd_journal *journal, const char *field, size_t max)
{
    const size_t name_size = strlen(field) + 1; /* With the '='. */
    const void *data;
    size_t size;
    char *text;

    if (sd_journal_get_data(journal, field, &data, &size) < 0 || size < name_size)
        return NULL;
    text = log_text((const char *)data + name_size, size - name_size, false);
    if (strlen(text) > max)
        utf8_cut(text, max);
    utf8_make_plain(text);
    return text;
}

bool journal_entry_is_since(sd_journal *journal, uint64_t since_us)
{
    sd_id128_t boot, entry_boot;
    uint64_t time_us;

    return sd_id128_get_boot(&boot) >= 0 &&
           sd_journal_get_monotonic_usec(journal, &time_us, &entry_boot) >= 0 &&
           sd_id128_equal(boot, entry_boot) && time_us >= since_us;
}
