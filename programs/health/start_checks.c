/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "programs/health/start_checks.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/wait.h>

#include <arpa/inet.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/directory.h"
#include "base/file.h"
#include "base/parse.h"
#include "base/str.h"
#include "base/times.h"
#include "programs/health/probe.h"

#define PAUSE_MIN_MS    50u
#define PAUSE_MAX_MS    2000u
#define LOOKS_PER_PAUSE 10u
/* A longer check gets a fifth of the time, because it shares the container's limits. */
#define COSTLY_MS          500u
#define STEADY_MS          1000
#define TIMEOUT_DEFAULT_MS 30000u
#define TEXT_MAX           ((size_t)1 << 20)

#define ARGUMENTS(...) ((char *const[]){__VA_ARGS__, NULL})

/* Each field has a NUL behind it. The check has one for each of its words. */
enum { FIELD_PID, FIELD_NETWORK, FIELD_PORTS, FIELD_TIMEOUT, FIELD_CHECK };
static char inspect_format[] =
    "--format={{printf \"%d%c%s%c%v%c\" .State.Pid 0 .HostConfig.NetworkMode 0 .NetworkSettings.Ports 0}}"
    "{{with .Config.Healthcheck}}{{printf \"%d%c\" .Timeout.Milliseconds 0}}"
    "{{range .Test}}{{printf \"%s%c\" . 0}}{{end}}{{end}}";

struct container {
    char *id; /* NULL: it has not started yet. */
    uint64_t pid, timeout_ms;
    bool may_serve;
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
    size_t size = 0;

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

/* Returns whether the command succeeds. */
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
    bool is_script;
    size_t first;

    if (!run(ARGUMENTS("podman", "container", "inspect", inspect_format, "--", c->id), '\0', &fields) ||
        fields.count <= FIELD_CHECK || streq(fields.items[FIELD_CHECK], "NONE") ||
        parse_uint64(fields.items[FIELD_PID], 1, INT_MAX, &c->pid) < 0 ||
        parse_uint64(fields.items[FIELD_TIMEOUT], 0, UINT64_MAX, &c->timeout_ms) < 0)
        return false;
    /* Podman lists no ports of a container that shares a network, as in "container:ID". */
    c->may_serve = c->may_serve || strstr(fields.items[FIELD_PORTS], "/tcp") != NULL ||
                   streq(fields.items[FIELD_NETWORK], "host") ||
                   strchr(fields.items[FIELD_NETWORK], ':') != NULL;
    is_script = streq(fields.items[FIELD_CHECK], "CMD-SHELL");
    first = FIELD_CHECK + (is_script || streq(fields.items[FIELD_CHECK], "CMD"));
    words = (struct strlist){.items = fields.items + first, .count = fields.count - first};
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

/* ---- its sockets ---- */

/* Adds the socket of a line of /proc/net/tcp or tcp6, if it listens beyond localhost. An address consists of
 * words in the host's byte order. */
static void add_listener(const char *line, struct strlist *sockets)
{
    char address[33], state[3], inode[21];
    uint32_t last;

    if (sscanf(line, "%*s %32[0-9A-F]:%*s %*s %2s %*s %*s %*s %*s %*s %20s", address, state, inode) != 3 ||
        !streq(state, "0A") || strlen(address) < 8)
        return;
    last = ntohl((uint32_t)strtoul(address + strlen(address) - 8, NULL, 16));
    if (last != 1 && last >> 24 != IN_LOOPBACKNET)
        strlist_take(sockets, xasprintf("socket:[%s]", inode));
}

/* A container in a pod or in the host's network still has its own mount namespace. 0: there is no such
 * process. */
static ino_t namespace_of(uint64_t pid)
{
    _cleanup_(freep) char *path = xasprintf("/proc/%u/ns/mnt", (unsigned)pid);
    struct stat st;

    return stat(path, &st) == 0 ? st.st_ino : 0;
}

static bool holds_any(const char *pid, const struct strlist *sockets)
{
    _cleanup_(freep) char *path = xasprintf("/proc/%s/fd", pid);
    _cleanup_(closedirp) DIR *fds = opendir(path);

    DIRECTORY_FOREACH (entry, fds) {
        char target[32] = "";

        if (readlinkat(dirfd(fds), entry->d_name, target, sizeof target - 1) > 0 &&
            strlist_has(sockets, target))
            return true;
    }
    return false;
}

/* The images of databases begin with a temporary server on a local socket, which passes the usual checks. */
static bool listens(const struct container *c)
{
    _cleanup_(strlist_done) struct strlist lines = {0}, sockets = {0};
    _cleanup_(closedirp) DIR *proc = NULL;
    const ino_t own = namespace_of(c->pid);

    read_proc(c->pid, "net/tcp", '\n', &lines);
    read_proc(c->pid, "net/tcp6", '\n', &lines);
    for (size_t i = 0; i < lines.count; i++)
        add_listener(lines.items[i], &sockets);
    proc = sockets.count > 0 && own != 0 ? opendir("/proc") : NULL;
    DIRECTORY_FOREACH (entry, proc)
        if (namespace_of(strtoull(entry->d_name, NULL, 10)) == own && holds_any(entry->d_name, &sockets))
            return true;
    return false;
}

/* A look at the sockets starts no process, so it can be more frequent than a check. */
static bool await_listener(const struct container *c, uint64_t pause_ms)
{
    for (uint64_t look_ms = now_ms(), until_ms = look_ms + pause_ms; look_ms < until_ms; look_ms = now_ms()) {
        if (listens(c))
            return true;
        poll(NULL, 0, (int)(pause_ms / LOOKS_PER_PAUSE + now_ms() - look_ms));
    }
    return false;
}

/* ---- checking ---- */

static bool passes(const struct container *c)
{
    return probe_command(c->check.items, c->timeout_ms ?: TIMEOUT_DEFAULT_MS, &(struct err){0}) == 0;
}

/* Tells systemd in conmon's name. Podman records only its own checks, and would count a failure. So it gets
 * an extra one only if the result is steady. */
static void report_ready(const struct container *c, uint64_t main_pid)
{
    _cleanup_(freep) char *sender = xasprintf("--pid=%u", (unsigned)main_pid);

    run(ARGUMENTS("env", "NOTIFY_SOCKET=/run/systemd/notify", "systemd-notify", "--ready", sender), '\0',
        NULL);
    poll(NULL, 0, STEADY_MS);
    if (passes(c))
        run(ARGUMENTS("podman", "healthcheck", "run", "--", c->id), '\0', NULL);
}

int start_checks_follow(const char *unit, const char *kind)
{
    _cleanup_(container_done) struct container c = {.may_serve = streq(kind, START_CHECKS_SERVER)};
    const uint64_t begin_ms = now_ms();
    uint64_t main_pid = 0;

    while (is_starting(unit, &main_pid)) {
        const uint64_t pause_ms = MIN(PAUSE_MIN_MS + (now_ms() - begin_ms) / 20, PAUSE_MAX_MS);
        uint64_t check_ms, took_ms;

        if (c.id == NULL && (c.id = container_id(main_pid)) != NULL && !inspect(&c))
            break;
        if (c.id != NULL && c.may_serve && !await_listener(&c, pause_ms))
            continue;
        check_ms = now_ms();
        if (c.id != NULL && passes(&c)) {
            report_ready(&c, main_pid);
            break;
        }
        took_ms = now_ms() - check_ms;
        poll(NULL, 0, (int)(pause_ms + (took_ms > COSTLY_MS ? 4 * took_ms : took_ms)));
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
