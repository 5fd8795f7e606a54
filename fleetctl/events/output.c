/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/events/output.h"

#include <errno.h>
#include <signal.h>
#include <spawn.h>
#include <stdio.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/file.h"
#include "fleetctl/client/api.h"
#include "fleetctl/output/journal_line.h"
#include "fleetctl/output/output.h"

static json_t *with_all_keys(const json_t *event)
{
    static const char *const keys[] = {"problem", "unit", "machineID", "hostname", "user", "reason"};
    json_t *json = json_deep_copy(event);

    for (size_t i = 0; i < ARRAY_SIZE(keys); i++)
        if (json_object_get(json, keys[i]) == NULL)
            json_object_set_new(json, keys[i], json_string(""));
    return json;
}

static void add_part(struct strbuf *line, const char *before, const char *text)
{
    if (text[0] != '\0')
        strbuf_addf(line, "%s%s", before, text);
}

/* The reason without the machine's name at its beginning and an order's unit at its end: the line has these
 * already. */
static char *short_reason(const char *kind, const char *reason, const char *machine, const char *unit)
{
    const size_t machine_size = strlen(machine), unit_size = strlen(unit);
    size_t size;

    if (machine_size > 0 && str_has_prefix(reason, machine) && strchr(" ", reason[machine_size]) != NULL)
        reason += machine_size + (reason[machine_size] == ' ');
    size = strlen(reason);
    if (unit_size > 0 && size > unit_size && str_has_suffix(reason, unit) &&
        reason[size - unit_size - 1] == ' ' && streq(kind, "order.sent"))
        size -= unit_size + 1;
    return xstrndup(reason, size);
}

/* "problem.began unit-failed web.service on node2: REASON (by USER)" */
static char *describe(const json_t *event)
{
    const char *machine = ctl_api_text(event, "hostname"), *unit = ctl_api_text(event, "unit"),
               *user = ctl_api_text(event, "user");
    const bool is_root = str_has_prefix(user, "uid 0 on ");
    _cleanup_(freep) char *reason = short_reason(ctl_api_text(event, "kind"), ctl_api_text(event, "reason"),
                                                 machine, unit),
                          *by = xasprintf("by %s%s", is_root ? "root" : "",
                                          is_root ? user + strlen("uid 0") : user);
    struct strbuf line = {0};

    strbuf_add(&line, ctl_api_text(event, "kind"));
    add_part(&line, " ", ctl_api_text(event, "problem"));
    add_part(&line, " ", unit);
    add_part(&line, unit[0] != '\0' ? " on " : " ",
             machine[0] != '\0' ? machine : ctl_api_text(event, "machineID"));
    add_part(&line, ": ", reason);
    if (user[0] != '\0' && strstr(reason, by) == NULL)
        strbuf_addf(&line, " (%s)", by);
    return strbuf_take(&line);
}

void event_print(const json_t *event, enum output_mode mode)
{
    _cleanup_(json_decrefp) json_t *json = NULL;
    _cleanup_(freep) char *line = NULL;

    if (mode == OUTPUT_JSON || mode == OUTPUT_JSON_PRETTY) {
        json = with_all_keys(event);
        print_json(json, JSON_SORT_KEYS | (mode == OUTPUT_JSON ? JSON_COMPACT : JSON_INDENT(2)));
        return;
    }
    line = describe(event);
    if (mode == OUTPUT_CAT) {
        print_line("%s", line);
        return;
    }
    journal_line_print_time((uint64_t)ctl_api_number(event, "at") * 1000, mode);
    print_line(" %-7s %s", ctl_api_text(event, "severity"), line);
}

/* Returns a file that has the event, or a negative errno. A command need not read a file, unlike a pipe. */
static int open_input(const json_t *event)
{
    _cleanup_(json_decrefp) json_t *json = with_all_keys(event);
    _cleanup_(freep) char *text = json_dumps(json, JSON_SORT_KEYS | JSON_COMPACT),
                          *line = xasprintf("%s\n", text);
    const int fd = memfd_create("event", MFD_CLOEXEC);
    int r;

    if (fd < 0)
        return -errno;
    r = file_write_all(fd, line, strlen(line));
    if (r >= 0 && lseek(fd, 0, SEEK_SET) < 0)
        r = -errno;
    if (r < 0)
        close(fd);
    return r < 0 ? r : fd;
}

static int spawn_shell(const char *command, int input_fd, pid_t *ret)
{
    char *const argv[] = {(char *)"sh", (char *)"-c", (char *)command, NULL};
    posix_spawn_file_actions_t actions;
    posix_spawnattr_t attributes;
    sigset_t signals;
    int r;

    posix_spawn_file_actions_init(&actions);
    posix_spawn_file_actions_adddup2(&actions, input_fd, STDIN_FILENO);
    posix_spawnattr_init(&attributes);
    sigemptyset(&signals);
    sigaddset(&signals, SIGPIPE);
    posix_spawnattr_setsigdefault(&attributes, &signals);
    posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSIGDEF);
    r = posix_spawn(ret, "/bin/sh", &actions, &attributes, argv, environ);
    posix_spawnattr_destroy(&attributes);
    posix_spawn_file_actions_destroy(&actions);
    return -r;
}

int event_pass(const json_t *event, const char *command, struct err *err)
{
    const json_int_t number = ctl_api_number(event, "number");
    const int fd = open_input(event);
    int status = 0, r = fd;
    pid_t pid = 0;

    if (fd >= 0) {
        r = spawn_shell(command, fd, &pid);
        close(fd);
    }
    while (r >= 0 && waitpid(pid, &status, 0) < 0)
        r = errno == EINTR ? 0 : -errno;
    if (r < 0)
        return err_set(err, r, "cannot run the command for event %" JSON_INTEGER_FORMAT ": %s", number,
                       strerror(-r));
    if (status == 0)
        return 0;
    return err_set(err, -EIO, "the command failed for event %" JSON_INTEGER_FORMAT " with %s %d", number,
                   WIFEXITED(status) ? "exit status" : "signal",
                   WIFEXITED(status) ? WEXITSTATUS(status) : WTERMSIG(status));
}
