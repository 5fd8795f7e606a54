/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/run/check.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/str.h"
#include "base/times.h"
#include "fleetctl/output/output.h"

#define CHECK_MS 5000
#define TEXT_MAX (64 * 1024)

/* Starts "systemd-analyze verify" with its messages on 'fd'. */
static int start(const char *path, int fd, pid_t *ret)
{
    char *const words[] = {(char *)"systemd-analyze",       (char *)"verify", (char *)"--man=no",
                           (char *)"--recursive-errors=no", (char *)path,     NULL};
    char *const environment[] = {(char *)"SYSTEMD_LOG_COLOR=0", (char *)"SYSTEMD_LOG_TARGET=console",
                                 (char *)"PATH=/usr/bin:/bin", NULL};
    posix_spawn_file_actions_t files;
    int r;

    posix_spawn_file_actions_init(&files);
    posix_spawn_file_actions_addopen(&files, STDIN_FILENO, "/dev/null", O_RDONLY, 0);
    posix_spawn_file_actions_adddup2(&files, fd, STDOUT_FILENO);
    posix_spawn_file_actions_adddup2(&files, fd, STDERR_FILENO);
    r = posix_spawnp(ret, words[0], &files, NULL, words, environment);
    posix_spawn_file_actions_destroy(&files);
    return -r;
}

/* Reads until the end, but not for ever. */
static void read_text(int fd, struct strbuf *text)
{
    const uint64_t end_ms = now_ms() + CHECK_MS;
    struct pollfd readable = {.fd = fd, .events = POLLIN};
    char bytes[4096];
    ssize_t size;

    while (text->size < TEXT_MAX && now_ms() < end_ms && poll(&readable, 1, CHECK_MS) > 0) {
        size = read(fd, bytes, sizeof bytes);
        if (size <= 0)
            return;
        strbuf_add_bytes(text, bytes, (size_t)size);
    }
}

static void analyze(const char *path, struct strbuf *text)
{
    int ends[2];
    pid_t pid;

    if (pipe2(ends, O_CLOEXEC) < 0)
        return;
    if (start(path, ends[1], &pid) < 0) {
        closep(&ends[0]);
        closep(&ends[1]);
        return;
    }
    closep(&ends[1]);
    read_text(ends[0], text);
    closep(&ends[0]);
    kill(pid, SIGKILL); /* It has ended, unless it hangs. */
    waitpid(pid, NULL, 0);
}

/* Finds the line of the unit file that 'message' is about ("PATH:7: why"). */
static const char *explain(const char *message, const char *path, const char *text, char **ret_line)
{
    char *end;
    unsigned long number;

    if (!str_has_prefix(message, path) || message[strlen(path)] != ':')
        return NULL;
    number = strtoul(message + strlen(path) + 1, &end, 10);
    for (; number > 1 && text != NULL; number--)
        text = strchr(text, '\n') != NULL ? strchr(text, '\n') + 1 : NULL;
    if (text == NULL || !str_has_prefix(end, ": "))
        return NULL;
    free(*ret_line);
    *ret_line = xstrndup(text, strcspn(text, "\n"));
    return end + 2;
}

/* Whether systemd does not take the value, rather than give advice about it. */
static bool is_refusal(const char *words)
{
    static const char *const signs[] = {"ignor", "nvalid", "Failed to", "not absolute"};

    for (size_t i = 0; i < ARRAY_SIZE(signs); i++)
        if (strstr(words, signs[i]) != NULL)
            return true;
    return false;
}

/* If systemd refuses the whole unit, its last message about the file is the reason. */
static int judge(char *messages, const char *path, const char *text, struct err *err)
{
    _cleanup_(freep) char *line = NULL;
    const char *why = NULL;
    char *rest = messages;

    for (char *message; (message = strsep(&rest, "\n")) != NULL;) {
        const char *words = explain(message, path, text, &line);

        /* fleetctl has checked the name, and the machines may have a newer systemd than this host. */
        if (words != NULL && str_has_prefix(words, "Unknown key")) {
            print_warning("systemd on this host does not know %.*s=; a machine with the same version "
                          "ignores it",
                          (int)strcspn(line, "="), line);
            continue;
        }
        why = words != NULL ? words : why;
        if ((words != NULL && is_refusal(words)) ||
            (why != NULL && strstr(message, "bad unit file setting") != NULL))
            return err_set(err, -EINVAL, "%s: systemd says: %s", line, why);
    }
    return 0;
}

int run_check(const struct unit_file *file, struct err *err)
{
    char folder[] = "/tmp/fleetctl.XXXXXX";
    _cleanup_(freep) char *path = NULL, *text = NULL;
    _cleanup_(strbuf_done) struct strbuf messages = {0};
    FILE *f;

    if (mkdtemp(folder) == NULL)
        return 0;
    path = xasprintf("%s/run.service", folder);
    text = unit_file_serialize(file, NULL);
    f = fopen(path, "we");
    if (f != NULL) {
        fputs(text, f);
        if (fclose(f) == 0)
            analyze(path, &messages);
        unlink(path);
    }
    rmdir(folder);
    return messages.size > 0 ? judge(messages.text, path, text, err) : 0;
}
