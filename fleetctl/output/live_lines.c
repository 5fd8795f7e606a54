/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/output/live_lines.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/cleanup.h"

#define CLEAR_LINE  "\r\033[K"
#define CLEAR_BELOW "\033[J"
/* tmux moves the whole screen into its history if it is cleared from its first cell. */
#define ERASE    "\r " CLEAR_BELOW "\r"
#define WRAP_OFF "\033[?7l" /* A line with wide characters may be longer than it was counted. */
#define WRAP_ON  "\033[?7h"

static const int signals[] = {SIGINT, SIGQUIT, SIGTERM, SIGTSTP};
static volatile sig_atomic_t is_shown;

/* Also called by a signal handler. */
static void erase(void)
{
    static const char text[] = ERASE;

    if (write(STDERR_FILENO, text, sizeof text - 1) >= 0) /* Otherwise the terminal has gone. */
        is_shown = false;
}

static void on_signal(int number)
{
    const int saved_errno = errno;

    if (is_shown)
        erase();
    (void)raise(number); /* SA_RESETHAND: it has its default action now. */
    errno = saved_errno;
}

/* An ignored signal stays ignored. After SIGTSTP, the handler must be set again. */
static void catch_signals(void)
{
    const struct sigaction action = {.sa_handler = on_signal, .sa_flags = (int)(SA_RESETHAND | SA_RESTART)};
    struct sigaction old;

    for (size_t i = 0; i < ARRAY_SIZE(signals); i++)
        if (sigaction(signals[i], NULL, &old) == 0 && old.sa_handler == SIG_DFL)
            sigaction(signals[i], &action, NULL);
}

bool live_lines_may_draw(void)
{
    const pid_t foreground = tcgetpgrp(STDERR_FILENO);

    return foreground <= 0 || foreground == getpgrp();
}

void live_lines_draw(const struct strlist *lines)
{
    _cleanup_(strbuf_done) struct strbuf frame = {0};

    if (lines->count == 0) {
        live_lines_erase();
        return;
    }
    strbuf_add(&frame, WRAP_OFF CLEAR_LINE);
    for (size_t i = 0; i < lines->count; i++)
        strbuf_addf(&frame, "\n" CLEAR_LINE "%s", lines->items[i]);
    strbuf_addf(&frame, CLEAR_BELOW "\033[%zuA\r" WRAP_ON, lines->count);
    catch_signals();
    (void)fflush(stdout);
    is_shown = true; /* First, because a signal may come right after the write. */
    (void)fputs(frame.text, stderr);
}

void live_lines_erase(void)
{
    if (is_shown)
        erase();
}
