/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "programs/stream/unit.h"

#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <limits.h>
#include <pwd.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/file.h"
#include "fleetd/agent/systemd/bus.h"
#include "programs/stream/environment_file.h"

#define SYSTEMD         "org.freedesktop.systemd1"
#define ENVIRONMENT_MAX ((size_t)4 * 1024 * 1024)
#define START_ROUNDS    500
#define START_PAUSE_US  10000

/* An object on systemd's bus. */
struct object {
    sd_bus *bus;
    const char *path, *interface;
    int error; /* Of the first query that has failed. */
};

/* Returns NULL after an error. The functions of sd-bus refuse that message. */
static sd_bus_message *get(struct object *object, const char *property, const char *type)
{
    sd_bus_message *reply = NULL;

    if (object->error >= 0)
        object->error = sd_bus_get_property(object->bus, SYSTEMD, object->path, object->interface, property,
                                            NULL, &reply, type);
    return reply;
}

static void get_number(struct object *object, const char *property, const char *type, void *ret)
{
    _cleanup_(sd_bus_message_unrefp) sd_bus_message *reply = get(object, property, type);

    sd_bus_message_read(reply, type, ret);
}

static void read_texts(sd_bus_message *message, const char *prefix, struct strlist *to)
{
    const char *text;

    sd_bus_message_enter_container(message, 'a', "s");
    while (sd_bus_message_read(message, "s", &text) > 0)
        strlist_take(to, xasprintf("%s%s", prefix, text));
}

static void get_texts(struct object *object, const char *property, const char *prefix, struct strlist *to)
{
    _cleanup_(sd_bus_message_unrefp) sd_bus_message *reply = get(object, property, "as");

    read_texts(reply, prefix, to);
}

/* ---- the environment ---- */

static void add_directories(struct object *service, const char *name, struct strlist *variables)
{
    static const struct {
        const char *property, *variable, *root;
    } kinds[] = {
        {"RuntimeDirectory", "RUNTIME", "/run/"},
        {"StateDirectory", "STATE", "/var/lib/"},
        {"CacheDirectory", "CACHE", "/var/cache/"},
        {"LogsDirectory", "LOGS", "/var/log/"},
        {"ConfigurationDirectory", "CONFIGURATION", "/etc/"},
    };
    _cleanup_(freep) char *credentials = xasprintf("/run/credentials/%s", name);

    if (access(credentials, F_OK) == 0)
        strlist_take(variables, xasprintf("CREDENTIALS_DIRECTORY=%s", credentials));
    for (size_t i = 0; i < ARRAY_SIZE(kinds); i++) {
        _cleanup_(strlist_done) struct strlist paths = {0};
        _cleanup_(freep) char *value = NULL;

        get_texts(service, kinds[i].property, kinds[i].root, &paths);
        value = strlist_join(&paths, ":");
        if (paths.count > 0)
            strlist_take(variables, xasprintf("%s_DIRECTORY=%s", kinds[i].variable, value));
    }
}

static void add_files(struct object *service, struct strlist *variables)
{
    _cleanup_(sd_bus_message_unrefp) sd_bus_message *files = get(service, "EnvironmentFiles", "a(sb)");
    const char *pattern;

    sd_bus_message_enter_container(files, 'a', "(sb)");
    while (sd_bus_message_read(files, "(sb)", &pattern, NULL) > 0) {
        _cleanup_(globfree) glob_t paths = {0};

        glob(pattern, 0, NULL, &paths);
        for (size_t i = 0; i < paths.gl_pathc; i++) {
            _cleanup_(freep) char *text = NULL;

            if (file_read_at(AT_FDCWD, paths.gl_pathv[i], FILE_REGULAR, ENVIRONMENT_MAX, &text, NULL) >= 0)
                environment_file_parse(text, variables);
        }
    }
}

static void rebuild_environment(struct object *service, const char *name, struct exec_unit *unit)
{
    struct object manager = {service->bus, "/org/freedesktop/systemd1", SYSTEMD ".Manager", 0};
    const uid_t uid = unit->user != NULL ? unit->user->uid : unit->uid;
    const struct passwd *user = uid != EXEC_NO_ID ? getpwuid(uid) : NULL;
    _cleanup_(strlist_done) struct strlist unset = {0};
    struct strlist *variables = &unit->environment;

    get_texts(&manager, "Environment", "", variables);
    if (user != NULL) {
        strlist_take(variables, xasprintf("USER=%s", user->pw_name));
        strlist_take(variables, xasprintf("LOGNAME=%s", user->pw_name));
        strlist_take(variables, xasprintf("HOME=%s", user->pw_dir));
    }
    add_directories(service, name, variables);
    get_texts(service, "Environment", "", variables);
    if (unit->user == NULL || uid == unit->uid) /* The service may be able to write these files. */
        add_files(service, variables);
    get_texts(service, "UnsetEnvironment", "", &unset);
    for (size_t i = 0; i < unset.count; i++) /* putenv() removes a name without a value. */
        (strchr(unset.items[i], '=') != NULL ? strlist_remove : strlist_add)(variables, unset.items[i]);
}

void exec_read_words(int proc, const char *name, struct strlist *words)
{
    _cleanup_(freep) char *block = NULL;
    size_t size = 0;

    file_read_at(proc, name, 0, ENVIRONMENT_MAX, &block, &size);
    for (size_t at = 0; at < size; at += strlen(block + at) + 1)
        strlist_add(words, block + at);
}

/* Returns false if the variables are not those from systemd. PostgreSQL, nginx and Redis write their titles
 * over them. */
static bool copy_environment(struct exec_unit *unit)
{
    bool is_intact = true, has_invocation = false, has_path = false;

    exec_read_words(unit->proc, "environ", &unit->environment);
    for (size_t i = 0; i < unit->environment.count && is_intact; i++) {
        const char *at = unit->environment.items[i];

        is_intact = at[strcspn(at, " =")] == '=';
        has_invocation = has_invocation || str_has_prefix(at, "INVOCATION_ID=");
        has_path = has_path || str_has_prefix(at, "PATH=");
    }
    if (!is_intact || !has_invocation || !has_path)
        strlist_done(&unit->environment);
    return unit->environment.count > 0;
}

/* ---- the process ---- */

/* The main process is conmon, which has the container's id. In a job it is "podman run". */
static char *read_container(const struct exec_unit *unit)
{
    _cleanup_(strlist_done) struct strlist argv = {0};

    exec_read_words(unit->proc, "cmdline", &argv);
    for (size_t i = 1; i + 1 < argv.count; i++) {
        if (streq(argv.items[i], streq(basename(argv.items[0]), "conmon") ? "-c" : "--name"))
            return xstrdup(argv.items[i + 1]);
        if (str_has_prefix(argv.items[i], "--name="))
            return xstrdup(argv.items[i] + strlen("--name="));
    }
    return NULL;
}

static int find_container(struct object *service, struct exec_unit *unit, struct err *err)
{
    _cleanup_(sd_bus_message_unrefp) sd_bus_message *commands = get(service, "ExecStart", "a(sasbttttuii)");
    _cleanup_(strlist_done) struct strlist argv = {0};
    const char *program = "";

    sd_bus_message_enter_container(commands, 'a', NULL);
    sd_bus_message_enter_container(commands, 'r', NULL);
    sd_bus_message_read(commands, "s", &program);
    if (!streq(basename(program), "podman") || (unit->uid != EXEC_NO_ID && unit->uid != 0))
        return 0;
    read_texts(commands, "", &argv);
    for (size_t i = 0; i < argv.count && !streq(argv.items[i], "run"); i++)
        strlist_add(&unit->podman, i == 0 ? program : argv.items[i]);
    if (unit->podman.count < argv.count)
        unit->container = read_container(unit);
    if (unit->container == NULL)
        return err_set(err, -EINVAL,
                       "it runs no container with a name; for a pod, name one of its containers");
    return 0;
}

/* A service with Type=simple is active while systemd's child is still root, and outside the sandbox. */
static int await_program(const struct exec_unit *unit, struct err *err)
{
    for (int round = 0; round < START_ROUNDS; round++) {
        char path[PATH_MAX] = "";

        if (readlinkat(unit->proc, "exe", path, sizeof path - 1) < 0)
            break;
        path[strcspn(path, " ")] = '\0'; /* " (deleted)" */
        if (!str_has_suffix(path, "/systemd") && !str_has_suffix(path, "/systemd-executor"))
            return 0;
        usleep(START_PAUSE_US);
    }
    return err_set(err, -ESRCH, "it has no running main process to join; \"fleetctl run\" needs none");
}

static char *read_label(const struct exec_unit *unit)
{
    char own[PATH_MAX], label[PATH_MAX];

    file_read_head("/proc/self/attr/current", own, sizeof own);
    file_read_head_at(unit->proc, "attr/current", 0, label, sizeof label);
    return streq(own, label) ? NULL : xstrndup(label, strcspn(label, "\n"));
}

static int find_host_user(const char *text, struct exec_unit *unit, struct err *err)
{
    _cleanup_(closep) int root = open("/", O_PATH | O_CLOEXEC);
    int r;

    unit->user = NEW0(struct exec_user);
    r = exec_user_find(root, text, unit->user, err);
    if (unit->user->name[0] == '\0' && strchr(text, ':') == NULL)
        unit->user->gid = unit->user->uid; /* The group 0 has rights on a host. */
    return r;
}

static int read_service(struct object *service, const char *name, const char *user, struct exec_unit *unit,
                        struct err *err)
{
    _cleanup_(freep) char *directory = NULL;
    int r;

    get_number(service, "MainPID", "u", &unit->pid);
    directory = xasprintf("/proc/%d", (int)unit->pid);
    unit->proc = open(directory, O_PATH | O_CLOEXEC);
    r = await_program(unit, err);
    if (r < 0)
        return r;
    get_number(service, "UID", "u", &unit->uid);
    get_number(service, "GID", "u", &unit->gid);
    get_number(service, "SecureBits", "i", &unit->secure_bits);
    r = find_container(service, unit, err);
    if (r == 0 && unit->container == NULL && user[0] != '\0')
        r = find_host_user(user, unit, err);
    /* The command may not get the label, or has another user. Then the service must not choose its
     * LD_PRELOAD. */
    unit->label = read_label(unit);
    if (unit->container != NULL || unit->label != NULL || unit->user != NULL || !copy_environment(unit))
        rebuild_environment(service, name, unit);
    return r;
}

int exec_unit_read(const char *name, const char *user, struct exec_unit *unit, struct err *err)
{
    _cleanup_(freep) char *path = NULL;
    struct object service = {.interface = SYSTEMD ".Service"};
    int r;

    service.error = sd_bus_path_encode("/org/freedesktop/systemd1/unit", name, &path);
    if (service.error >= 0)
        service.error = bus_open(false, &service.bus);
    service.path = path;
    r = read_service(&service, name, user, unit, err);
    sd_bus_flush_close_unref(service.bus);
    return service.error < 0
               ? err_set(err, service.error, "cannot query systemd: %s", strerror(-service.error))
               : r;
}

void exec_unit_done(struct exec_unit *unit)
{
    for (size_t i = 0; i < unit->filter_count; i++)
        free(unit->filters[i].filter);
    free(unit->filters);
    free(unit->status);
    free(unit->label);
    free(unit->user);
    strlist_done(&unit->podman);
    free(unit->container);
    strlist_done(&unit->environment);
}
