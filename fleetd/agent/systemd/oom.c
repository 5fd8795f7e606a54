/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/systemd/oom.h"

#include <systemd/sd-id128.h>
#include <systemd/sd-messages.h>
#include <uv.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/hex.h"
#include "base/str.h"
#include "fleetd/agent/systemd/journal_fields.h"

#define FIELD_MAX 64u

static bool field_begins(sd_journal *journal, const char *field, const char *prefix)
{
    _cleanup_(freep) char *value = journal_field_text(journal, field, FIELD_MAX);

    return value != NULL && str_has_prefix(value, prefix);
}

/* Only root's entries count: any user can send these fields. */
static bool seek(sd_journal *journal, const char *unit, uint64_t since_us)
{
    _cleanup_(freep) char *about = xasprintf("UNIT=%s", unit);
    const char *const matches[] = {about, "_UID=0", "MESSAGE_ID=" SD_MESSAGE_UNIT_OUT_OF_MEMORY_STR,
                                   "MESSAGE_ID=" SD_MESSAGE_UNIT_PROCESS_EXIT_STR};
    sd_id128_t boot;

    sd_journal_flush_matches(journal);
    for (size_t i = 0; i < ARRAY_SIZE(matches); i++)
        if (sd_journal_add_match(journal, matches[i], 0) < 0)
            return false;
    return sd_id128_get_boot(&boot) >= 0 && sd_journal_seek_monotonic_usec(journal, boot, since_us) >= 0;
}

/* systemd checks for an OOM kill before it logs the exit of a process. */
bool oom_is_logged(sd_journal *journal, const char *unit, uint64_t run, uint64_t since_us,
                   uint64_t deadline_us)
{
    char invocation[2 * sizeof run + 1] = "";
    bool has_exited = false;
    uint64_t now_us;

    if (run != 0)
        id_to_hex((const uint8_t *)&run, sizeof run, invocation);
    if (!seek(journal, unit, since_us))
        return false;
    do {
        while (sd_journal_next(journal) > 0) {
            if (!journal_entry_is_since(journal, since_us) ||
                !field_begins(journal, "INVOCATION_ID", invocation))
                continue;
            if (field_begins(journal, "MESSAGE_ID", SD_MESSAGE_UNIT_OUT_OF_MEMORY_STR))
                return true;
            has_exited = true;
        }
        now_us = uv_hrtime() / 1000;
    } while (!has_exited && now_us < deadline_us && sd_journal_wait(journal, deadline_us - now_us) >= 0);
    return false;
}
