/* SPDX-License-Identifier: Apache-2.0 */
/* What a unit writes to its log. The text must be harmless, nothing may erase it, and a second
 * conversion must not change it. */
#include <config.h>

#include <assert.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/str.h"
#include "base/utf8.h"
#include "protocol/log_text.h"
#include "protocol/unit_log.h"
#include "tests/fuzz/fuzz.h"

static size_t count_newlines(const char *bytes, size_t size)
{
    size_t count = 0;

    for (size_t i = 0; i < size; i++)
        count += bytes[i] == '\n';
    return count;
}

/* The visible characters before the first escape sequence stay, unless the text says that it lacks some. */
static void check_nothing_vanishes(const char *bytes, size_t size, const char *text)
{
    const bool is_shortened = strstr(text, " updates left out]") != NULL;

    for (size_t i = 0; i < size && bytes[i] != '\033' && !(is_shortened && bytes[i] == '\r'); i++) {
        if (bytes[i] <= ' ' || bytes[i] > '~')
            continue;
        text = strchr(text, bytes[i]);
        assert(text != NULL);
        text++;
    }
}

static void check_text(const char *bytes, size_t size, bool keeps_colours)
{
    _cleanup_(freep) char *text = log_text(bytes, size, keeps_colours), *line = xasprintf("%s\n", text),
                          *again = log_text(line, strlen(line), keeps_colours);
    const char *end = text + strlen(text);
    bool is_coloured = false;

    assert(streq(text, again));
    check_nothing_vanishes(bytes, size, text);
    assert(count_newlines(text, strlen(text)) <= count_newlines(bytes, size));
    for (const char *at = text; at < end;) {
        uint32_t rune;
        size_t step = utf8_rune(at, end, &rune);

        if (keeps_colours && str_has_prefix(at, "\033[")) {
            step = 2 + strspn(at + 2, "0123456789;:") + 1;
            assert(at[step - 1] == 'm');
            is_coloured = !str_has_prefix(at, "\033[0m");
        } else {
            assert(rune == '\t' || rune == '\n' || utf8_is_plain(rune));
            assert(rune != UTF8_ERROR || step == 3);
            assert(rune != '\n' || !is_coloured);
        }
        at += step;
    }
    assert(!is_coloured);
}

/* A container's line is shown whatever it says, and its repetition is not. */
static void check_choice(const char *bytes, size_t size)
{
    const struct log_entry own = {
        bytes, size, {[LOG_FIELD_CONTAINER_ID] = "1f", [LOG_FIELD_IDENTIFIER] = "podman"}};
    const struct log_entry event = {bytes, size, {[LOG_FIELD_IDENTIFIER] = "podman"}};
    const struct log_entry note = {bytes, size, {[LOG_FIELD_IDENTIFIER] = "conmon"}};
    const struct log_entry printed = {bytes, size, {[LOG_FIELD_COMM] = "podman"}};
    _cleanup_(log_originals_done) struct log_originals originals = {0};

    assert(log_is_shown(&printed, &originals));
    log_originals_add(&originals, &event);
    log_originals_add(&originals, &note);
    log_originals_add(&originals, &own);
    assert(log_is_shown(&own, &originals) && !log_is_shown(&printed, &originals));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    check_text((const char *)data, size, false);
    check_text((const char *)data, size, true);
    check_choice((const char *)data, size);
    return 0;
}
