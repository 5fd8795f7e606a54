/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "programs/stream/guard.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <sys/stat.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/directory.h"
#include "base/file.h"
#include "base/parse.h"
#include "base/str.h"

#define RECORD    "guard"
#define SCANS_MAX 50

struct command {
    pid_t session;
    char *input; /* As a link in /proc shows it. */
    pid_t *stopped;
    size_t count, capacity;
};

int guard_arm(int input, pid_t session)
{
    _cleanup_(closep) int directory = open(".", O_RDONLY | O_CLOEXEC);
    _cleanup_(freep) char *text = NULL;
    struct stat st;

    if (directory < 0 || fstat(input, &st) < 0)
        return -errno;
    text = xasprintf("%dpipe:[%ju]", (int)session, S_ISFIFO(st.st_mode) ? (uintmax_t)st.st_ino : 0);
    return file_replace(directory, RECORD, text, strlen(text), 0600);
}

void guard_disarm(void)
{
    unlink(RECORD);
}

static bool is_stopped(const struct command *command, pid_t pid)
{
    for (size_t i = 0; i < command->count; i++)
        if (command->stopped[i] == pid)
            return true;
    return false;
}

/* Only descriptor 0 counts: the service itself may have been handed the input, as a server of tmux is. */
static bool is_member(const struct command *command, pid_t pid)
{
    _cleanup_(freep) char *stat_path = xasprintf("/proc/%d/stat", (int)pid),
                          *input_path = xasprintf("/proc/%d/fd/0", (int)pid);
    const pid_t session = getsid(pid);
    char text[128], input[32] = "";
    pid_t parent;

    if (session <= 0 || file_read_head(stat_path, text, sizeof text) <= 0)
        return false;
    parent = (pid_t)strtol(strrchr(text, ')') + strlen(") S"), NULL, 10);
    if (parent == getpid() || is_stopped(command, parent))
        return true;
    if (session == command->session || is_stopped(command, session))
        return true;
    return readlink(input_path, input, sizeof input - 1) > 0 && streq(input, command->input);
}

/* Returns whether it has found another process. */
static bool stop_members(struct command *command)
{
    _cleanup_(closedirp) DIR *proc = opendir("/proc");
    const size_t before = command->count;
    unsigned pid;

    DIRECTORY_FOREACH (entry, proc) {
        if (parse_unsigned(entry->d_name, 2, INT32_MAX, &pid) < 0 || is_stopped(command, (pid_t)pid) ||
            !is_member(command, (pid_t)pid))
            continue;
        kill((pid_t)pid, SIGSTOP);
        GROW(command->stopped, command->capacity, command->count + 1);
        command->stopped[command->count++] = (pid_t)pid;
    }
    return command->count > before;
}

/* All are stopped first. Otherwise the reader of a pipeline would act on the end of its writer. Children die
 * before their parents, because the kernel continues an orphaned process group. */
void guard_kill(void)
{
    struct command command = {0};
    char text[64];

    if (file_read_head(RECORD, text, sizeof text) <= 0)
        return;
    command.session = (pid_t)strtol(text, &command.input, 10);
    for (int scan = 0; scan < SCANS_MAX; scan++)
        if (!stop_members(&command))
            break;
    while (command.count > 0)
        kill(command.stopped[--command.count], SIGKILL);
    free(command.stopped);
}
