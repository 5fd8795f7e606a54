/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/health/start_checks.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/param.h>
#include <sys/wait.h>

#include <arpa/inet.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/file.h"
#include "base/parse.h"
#include "base/str.h"
#include "base/times.h"

#define PAUSE_MIN_MS 50u
#define PAUSE_MAX_MS 2000u
#define TEXT_MAX     ((size_t)1 << 20)

#define ARGUMENTS(...) ((char *const[]){__VA_ARGS__, NULL})

/* Prints the process, the timeout and the words of the check, each with a NUL behind it. */
#define INSPECT_FORMAT                                                                         \
    "--format={{printf \"%d%c%d%c\" .State.Pid 0 .Config.Healthcheck.Timeout.Milliseconds 0}}" \
    "{{with .Config.Healthcheck}}{{range .Test}}{{printf \"%s%c\" . 0}}{{end}}{{end}}"

struct container {
    char *id; /* NULL: it has not started yet. */
    uint64_t pid, timeout_ms;
    struct strlist check; /* The command, with a NULL at its end. */
};

static void container_done(struct container *c)
{
    free(c->id);
    strlist_done(&c->check);
}

/* Appends the fields that end with 'end'. */
static void read_fields(int fd, char end, struct strlist *ret)
{
    _cleanup_(freep) char *text = NULL;
    size_t size;

    if (file_read_fd(fd, TEXT_MAX, &text, &size) < 0)
        return;
    for (const char *rest = text, *found; (found = memchr(rest, end, size - (size_t)(rest - text))) != NULL;
         rest = found + 1)
        strlist_take(ret, xstrndup(rest, (size_t)(found - rest)));
}

static void read_proc(uint64_t pid, const char *name, char end, struct strlist *ret)
{
    _cleanup_(freep) char *path = xasprintf("/proc/%u/%s", (unsigned)pid, name);
    _cleanup_(closep) int fd = open(path, O_RDONLY | O_CLOEXEC);

    if (fd >= 0)
        read_fields(fd, end, ret);
}

/* Returns whether the command succeeds. There is no timeout, because a killed "podman exec" leaves its
 * process in the container. */
static bool run(char *const argv[], char end, struct strlist *output)
{
    int ends[2], status;
    pid_t pid;

    if (pipe2(ends, O_CLOEXEC) < 0)
        return false;
    pid = fork();
    if (pid == 0) {
        if (output != NULL)
            dup2(ends[1], STDOUT_FILENO);
        execvp(argv[0], argv);
        _exit(127);
    }
    close(ends[1]);
    if (output != NULL)
        read_fields(ends[0], end, output);
    close(ends[0]);
    return pid > 0 && waitpid(pid, &status, 0) == pid && status == 0;
}

/* ---- the unit and its container ---- */

static bool is_starting(const char *unit, uint64_t *ret_main_pid)
{
    _cleanup_(strlist_done) struct strlist lines = {0};
    _cleanup_(freep) char *invocation = xasprintf("InvocationID=%s", getenv("FOLLOWED_INVOCATION") ?: "");

    run(ARGUMENTS("systemctl", "show", "--property=MainPID,SubState,InvocationID", "--", (char *)unit), '\n',
        &lines);
    for (size_t i = 0; i < lines.count; i++)
        if (str_has_prefix(lines.items[i], "MainPID="))
            *ret_main_pid = strtoull(lines.items[i] + strlen("MainPID="), NULL, 10);
    return strlist_has(&lines, invocation) &&
           (strlist_has(&lines, "SubState=start-pre") || strlist_has(&lines, "SubState=start"));
}

/* Podman makes conmon the main process when the container has started. NULL: it is not. The caller owns the
 * id. */
static char *container_id(uint64_t main_pid)
{
    _cleanup_(strlist_done) struct strlist words = {0};

    read_proc(main_pid, "cmdline", '\0', &words);
    for (size_t i = 1; i + 1 < words.count && str_has_suffix(words.items[0], "conmon"); i++)
        if (streq(words.items[i], "-c"))
            return xstrdup(words.items[i + 1]);
    return NULL;
}

/* Only Podman knows the check: it may be the image's, or have variables. */
static bool inspect(struct container *c)
{
    _cleanup_(strlist_done) struct strlist fields = {0};
    struct strlist words; /* Borrowed. */
    bool is_script, has_keyword;

    if (!run(ARGUMENTS("podman", "container", "inspect", INSPECT_FORMAT, "--", c->id), '\0', &fields) ||
        fields.count < 3 || parse_uint64(fields.items[0], 1, INT_MAX, &c->pid) < 0 ||
        parse_uint64(fields.items[1], 0, UINT64_MAX, &c->timeout_ms) < 0 || streq(fields.items[2], "NONE"))
        return false;
    is_script = streq(fields.items[2], "CMD-SHELL");
    has_keyword = is_script || streq(fields.items[2], "CMD");
    words =
        (struct strlist){.items = fields.items + 2 + has_keyword, .count = fields.count - 2 - has_keyword};
    strlist_add_split(&c->check, "podman --events-backend=none exec --", ' ');
    strlist_add(&c->check, c->id);
    if (is_script) {
        strlist_add_split(&c->check, "/bin/sh -c", ' ');
        strlist_take(&c->check, strlist_join(&words, " "));
    }
    for (size_t i = 0; i < words.count && !is_script; i++)
        strlist_add(&c->check, words.items[i]);
    strlist_take(&c->check, NULL);
    return true;
}

/* A line of /proc/net/tcp or tcp6. An address consists of words in the host's byte order. */
static bool is_open_listener(const char *line)
{
    char address[33], state[3];
    uint32_t last;

    if (sscanf(line, "%*s %32[0-9A-F]:%*s %*s %2s", address, state) != 2 || !streq(state, "0A") ||
        strlen(address) < 8)
        return false;
    last = ntohl((uint32_t)strtoul(address + strlen(address) - 8, NULL, 16));
    return last != 1 && last >> 24 != IN_LOOPBACKNET;
}

/* The images of databases begin with a temporary server on a local socket, which passes the usual checks. */
static bool listens(const struct container *c)
{
    _cleanup_(strlist_done) struct strlist lines = {0};

    read_proc(c->pid, "net/tcp", '\n', &lines);
    read_proc(c->pid, "net/tcp6", '\n', &lines);
    for (size_t i = 0; i < lines.count; i++)
        if (is_open_listener(lines.items[i]))
            return true;
    return false;
}

/* Tells systemd in conmon's name, and then Podman, which records only its own checks. */
static void report_ready(const struct container *c, uint64_t main_pid)
{
    _cleanup_(freep) char *sender = xasprintf("--pid=%u", (unsigned)main_pid);

    run(ARGUMENTS("env", "NOTIFY_SOCKET=/run/systemd/notify", "systemd-notify", "--ready", sender), '\0',
        NULL);
    run(ARGUMENTS("podman", "healthcheck", "run", "--", c->id), '\0', NULL);
}

/* ---- the two commands ---- */

int start_checks_follow(const char *unit, const char *kind)
{
    _cleanup_(container_done) struct container c = {0};
    const uint64_t begin_ms = now_ms();
    uint64_t main_pid = 0;

    while (is_starting(unit, &main_pid)) {
        uint64_t took_ms = 0;

        if (c.id == NULL && (c.id = container_id(main_pid)) != NULL && !inspect(&c))
            break;
        if (c.id != NULL && (!streq(kind, START_CHECKS_SERVER) || listens(&c))) {
            const uint64_t check_ms = now_ms();
            const bool passes = run(c.check.items, '\0', NULL);

            took_ms = now_ms() - check_ms;
            if (passes && (c.timeout_ms == 0 || took_ms < c.timeout_ms)) {
                report_ready(&c, main_pid);
                break;
            }
        }
        poll(NULL, 0, (int)MIN(PAUSE_MIN_MS + took_ms + (now_ms() - begin_ms) / 20, PAUSE_MAX_MS));
    }
    return EXIT_SUCCESS;
}

/* %n would not name a surge copy. systemd escapes some names with an underscore. The caller owns the name. */
static char *own_unit(void)
{
    _cleanup_(strlist_done) struct strlist lines = {0}, parts = {0};

    read_proc((uint64_t)getpid(), "cgroup", '\n', &lines);
    for (size_t i = 0; i < lines.count; i++)
        if (str_has_prefix(lines.items[i], "0::"))
            strlist_add_split(&parts, lines.items[i], '/');
    for (size_t i = parts.count; i-- > 0;)
        if (str_has_suffix(parts.items[i], ".service"))
            return xstrdup(parts.items[i] + (parts.items[i][0] == '_'));
    return NULL;
}

int start_checks_launch(const char *program, const char *service, const char *kind)
{
    _cleanup_(freep) char *unit = own_unit(),
                          *invocation = xasprintf("FOLLOWED_INVOCATION=%s", getenv("INVOCATION_ID") ?: "");

    if (unit == NULL || geteuid() != 0)
        return EXIT_SUCCESS;
    execlp("systemd-run", "systemd-run", "--quiet", "--collect", "--no-block", "--slice=system.slice",
           "--property=StandardOutput=null", "--property=LogLevelMax=notice", "--unit", service, "--setenv",
           invocation, "--", program, START_CHECKS_FOLLOW, unit, kind, NULL);
    return EXIT_FAILURE;
}
