/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "programs/health/console.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/file.h"
#include "base/str.h"
#include "protocol/console.h"

#define ALONE_S         60u
#define COMMAND_MAX     ((size_t)4 * 1024 * 1024)
#define EXIT_CANNOT_RUN 126
#define EXIT_NOT_FOUND  127

int console_wait(void)
{
    const struct timespec second = {.tv_sec = 1};
    sigset_t signals;

    sigfillset(&signals); /* StopSignal= may be any. */
    sigdelset(&signals, SIGCHLD);
    sigprocmask(SIG_BLOCK, &signals, NULL);
    signal(SIGCHLD, SIG_IGN); /* The kernel reaps the orphans. */
    puts(CONSOLE_READY);
    fflush(stdout);
    for (unsigned alone_s = 0; alone_s < ALONE_S;) {
        if (sigtimedwait(&signals, NULL, &second) > 0)
            break;
        alone_s = kill(-1, 0) < 0 && errno == ESRCH ? alone_s + 1 : 0;
    }
    return EXIT_SUCCESS;
}

/* The first process has the words CONSOLE_PROGRAM, "--", the entry point and the command. */
int console_enter(void)
{
    _cleanup_(strlist_done) struct strlist words = {0};
    _cleanup_(freep) char *block = NULL;
    size_t size = 0;
    int error = -file_read_at(AT_FDCWD, "/proc/1/cmdline", 0, COMMAND_MAX, &block, &size);

    for (size_t at = 0; at < size; at += strlen(block + at) + 1)
        strlist_add(&words, block + at);
    if (words.count < 3 || !streq(words.items[0], CONSOLE_PROGRAM)) {
        fprintf(stderr, "Cannot read the container's command from /proc/1/cmdline: %s\n",
                strerror(error > 0 ? error : EINVAL));
        return EXIT_CANNOT_RUN;
    }
    strlist_take(&words, NULL);
    execvp(words.items[2], words.items + 2);
    error = errno;
    fprintf(stderr, "Cannot run %s: %s\n", words.items[2], strerror(error));
    return error == ENOENT ? EXIT_NOT_FOUND : EXIT_CANNOT_RUN;
}
