/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/files/progress.h"

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/str.h"
#include "base/times.h"
#include "base/utf8.h"
#include "fleetctl/output/output.h"

#define TERMINAL_MS 100u
#define LINES_MS    5000u

#define CLEAR_LINE "\r\033[K"
#define WRAP_OFF   "\033[?7l" /* A wrapped line could not be replaced. */
#define WRAP_ON    "\033[?7h"

static bool can_redraw(void)
{
    const char *term = getenv("TERM");

    return isatty(STDERR_FILENO) && term != NULL && !streq(term, "dumb");
}

void progress_show(struct progress *progress, const char *format, ...)
{
    const bool redraws = can_redraw();
    _cleanup_(freep) char *text = NULL;
    va_list ap;

    if (progress->quiet ||
        (progress->shown_ms != 0 && now_ms() - progress->shown_ms < (redraws ? TERMINAL_MS : LINES_MS)))
        return;
    va_start(ap, format);
    text = xvasprintf(format, ap);
    va_end(ap);
    utf8_make_plain(text);
    if (redraws)
        (void)fprintf(stderr, CLEAR_LINE WRAP_OFF "%s" WRAP_ON, text);
    else
        print_error("%s", text);
    progress->shown_ms = now_ms();
    progress->on_screen = redraws;
}

void progress_done(struct progress *progress)
{
    if (progress->on_screen)
        (void)fputs(CLEAR_LINE, stderr);
    progress->on_screen = false;
}
