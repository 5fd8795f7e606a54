/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "programs/stream/container.h"

#include <errno.h>
#include <fcntl.h>
#include <jansson.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <sys/wait.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/file.h"
#include "programs/stream/enter.h"
#include "programs/stream/user.h"

#define CONFIG_MAX ((size_t)16 * 1024 * 1024)
/* RLIM_INFINITY is too big for jansson, so a number that is no limit stands for it. */
#define UNLIMITED      "18446744073709551615"
#define UNLIMITED_MARK "-1000000000000000000"

/* How the container's conmon calls the runtime. */
struct runtime {
    struct strlist conmon, environment;
    const char *bundle, *id; /* Words of 'conmon'. */
    struct strlist argv;     /* The program and its global options. */
};

static void runtime_done(struct runtime *runtime)
{
    strlist_done(&runtime->conmon);
    strlist_done(&runtime->environment);
    strlist_done(&runtime->argv);
}

/* Returns whether the program has succeeded. */
static bool run(struct strlist *argv, const struct strlist *environment, const int *ends)
{
    const pid_t pid = fork();
    int status;

    if (pid == 0) {
        enter_session(ends);
        closefrom(STDERR_FILENO + 1);
        enter_environment(environment);
        strlist_take(argv, NULL);
        execvp(argv->items[0], argv->items);
        _exit(EXIT_FAILURE);
    }
    return pid > 0 && waitpid(pid, &status, 0) == pid && status == 0;
}

/* Opens the path that this template of "podman inspect" gives, or returns -1. */
static int open_inspected(const struct exec_unit *unit, const int *ends, const char *format)
{
    _cleanup_(strlist_done) struct strlist argv = {0};
    _cleanup_(closep) int output = memfd_create("inspect", 0);
    char path[32] = "";

    strlist_copy(&argv, &unit->podman);
    strlist_add_split(&argv, "container inspect --format", ' ');
    strlist_add(&argv, format);
    strlist_add(&argv, unit->container);
    if (output < 0 || !run(&argv, &unit->environment, (int[]){ends[0], output, ends[2]}) ||
        pread(output, path, sizeof path - 1, 0) < 0)
        return -1;
    path[strcspn(path, "\n")] = '\0';
    return open(path, O_PATH | O_CLOEXEC);
}

static bool read_runtime(int conmon, struct runtime *runtime)
{
    _cleanup_(strlist_done) struct strlist variables = {0};
    const struct strlist *words = &runtime->conmon;

    exec_read_words(conmon, "cmdline", &runtime->conmon);
    for (size_t i = 1; i + 1 < words->count && !streq(words->items[i], "--exit-command"); i++) {
        const char *option = words->items[i], *value = words->items[i + 1];

        if (streq(option, "-c"))
            runtime->id = value;
        else if (streq(option, "-b"))
            runtime->bundle = value;
        else if (streq(option, "-s"))
            strlist_add(&runtime->argv, "--systemd-cgroup");
        else if (streq(option, "-r") || (streq(option, "--runtime-arg") && !str_has_prefix(value, "--log")))
            strlist_add(&runtime->argv, value);
    }
    exec_read_words(conmon, "environ", &variables);
    for (size_t i = 0; i < variables.count; i++)
        if (!str_has_prefix(variables.items[i], "LISTEN_"))
            strlist_add(&runtime->environment, variables.items[i]);
    return runtime->id != NULL && runtime->bundle != NULL && runtime->argv.count > 0;
}

/* Overwrites each 'from' with 'to', which is equally long. */
static void overwrite(char *text, const char *from, const char *to)
{
    while ((text = strstr(text, from)) != NULL)
        text = mempcpy(text, to, strlen(to));
}

/* Removes the variable that 'text' names, and adds 'text' if it has a value. */
static void set_variable(json_t *process, const char *text)
{
    json_t *variables = json_object_get(process, "env");
    _cleanup_(freep) char *prefix = xasprintf("%.*s=", (int)strcspn(text, "="), text);

    for (size_t i = json_array_size(variables); i-- > 0;)
        if (str_has_prefix(json_string_value(json_array_get(variables, i)) ?: "", prefix))
            json_array_remove(variables, i);
    if (str_has_prefix(text, prefix))
        json_array_append_new(variables, json_string_nocheck(text));
}

/* As in Docker, root gets the container's capabilities, and other users get none. $HOME follows the user,
 * unless the image or the unit has set it. */
static int set_user(json_t *process, int root, const char *text, struct err *err)
{
    const json_int_t uid = json_integer_value(json_object_get(json_object_get(process, "user"), "uid"));
    json_t *ids = json_object_get(process, "user"), *groups = json_array(), *variable;
    json_t *bounding = json_object_get(json_object_get(process, "capabilities"), "bounding");
    _cleanup_(freep) char *number = xasprintf("%" JSON_INTEGER_FORMAT, uid), *home = NULL;
    struct exec_user user, before;
    size_t i;
    int r = exec_user_find(root, text, &user, err);

    json_object_set_new(ids, "additionalGids", groups);
    if (r >= 0)
        r = exec_user_find(root, number, &before, err);
    if (r < 0)
        return r;
    json_object_set_new(ids, "uid", json_integer(user.uid));
    json_object_set_new(ids, "gid", json_integer(user.gid));
    for (i = 0; i < user.group_count; i++)
        json_array_append_new(groups, json_integer(user.groups[i]));
    json_object_set_new(process, "capabilities",
                        json_pack("{s:O*, s:O*, s:O*}", "bounding", bounding, "permitted",
                                  user.uid == 0 ? bounding : NULL, "effective",
                                  user.uid == 0 ? bounding : NULL));
    json_array_foreach (json_object_get(process, "env"), i, variable) {
        const char *value = json_string_value(variable) ?: "";

        if (str_has_prefix(value, "HOME=") && value[strlen("HOME=")] != '\0' &&
            !streq(value + strlen("HOME="), before.home) && before.name[0] != '\0')
            return 0;
    }
    home = xasprintf("HOME=%s", user.home);
    set_variable(process, home);
    return 0;
}

static void set_command(json_t *process, const struct container_command *command)
{
    const bool has_terminal = command->terminal_type[0] != '\0';
    _cleanup_(freep) char *terminal = xasprintf("TERM=%s", command->terminal_type);
    json_t *args = json_array();

    for (char **word = command->argv; *word != NULL; word++)
        json_array_append_new(args, json_string_nocheck(*word));
    json_object_set_new(process, "args", args);
    json_object_set_new(process, "terminal", json_boolean(has_terminal));
    if (has_terminal) {
        set_variable(process, terminal);
        json_object_set_new(
            process, "consoleSize",
            json_pack("{sisi}", "height", command->size.ws_row, "width", command->size.ws_col));
    }
    for (size_t i = 0; i < command->variables->count; i++)
        set_variable(process, command->variables->items[i]);
    set_variable(process, "NOTIFY_SOCKET");
}

/* The bundle has the user, variables, secrets, capabilities and labels as Podman has resolved them. */
static int write_process(int directory, const char *bundle, int root, const struct container_command *command,
                         struct err *err)
{
    _cleanup_(freep) char *path = xasprintf("%s/config.json", bundle), *before = NULL, *after = NULL;
    _cleanup_(json_decrefp) json_t *config = NULL;
    int r = file_read(path, CONFIG_MAX, &before, NULL);

    if (r < 0)
        return err_set(err, r, "cannot read its container's config.json: %s", strerror(-r));
    overwrite(before, "\"hard\":" UNLIMITED, "\"hard\":" UNLIMITED_MARK);
    overwrite(before, "\"soft\":" UNLIMITED, "\"soft\":" UNLIMITED_MARK);
    config = json_loads(before, 0, NULL);
    r = command->user[0] != '\0' ? set_user(json_object_get(config, "process"), root, command->user, err) : 0;
    if (r < 0)
        return r;
    set_command(json_object_get(config, "process"), command);
    after = json_dumps(json_object_get(config, "process"), JSON_COMPACT);
    if (after == NULL)
        return err_set(err, -EBADMSG,
                       "its container's config.json has no process, or a value that is not UTF-8");
    overwrite(after, "\"hard\":" UNLIMITED_MARK, "\"hard\":" UNLIMITED);
    overwrite(after, "\"soft\":" UNLIMITED_MARK, "\"soft\":" UNLIMITED);
    r = file_replace(directory, "process", after, strlen(after), 0600);
    return r < 0 ? err_set(err, r, "cannot copy its container's config.json to /run: %s", strerror(-r)) : 0;
}

static int receive_terminal(int listener, struct container_command *command)
{
    _cleanup_(closep) int fd = accept4(listener, NULL, NULL, SOCK_CLOEXEC);
    _Alignas(struct cmsghdr) char control[CMSG_SPACE(sizeof(int))];
    struct msghdr message = {.msg_iov = &(struct iovec){&(char){0}, 1},
                             .msg_iovlen = 1,
                             .msg_control = control,
                             .msg_controllen = sizeof control};

    if (fd < 0 || recvmsg(fd, &message, 0) <= 0 || CMSG_FIRSTHDR(&message) == NULL)
        return -ENOTTY;
    memcpy(&command->terminal, CMSG_DATA(CMSG_FIRSTHDR(&message)), sizeof(int));
    ioctl(command->terminal, TIOCSWINSZ, &command->size);
    return 0;
}

/* With --detach, the runtime gives the command its own standard streams, and exits. */
static int run_runtime(struct runtime *runtime, const char *directory, struct container_command *command)
{
    _cleanup_(freep) char *pid_path = xasprintf("%s/pid", directory);
    _cleanup_(closep) int listener = -1;
    char pid[16];

    strlist_add_split(&runtime->argv, "exec --detach --pid-file", ' ');
    strlist_add(&runtime->argv, pid_path);
    strlist_take(&runtime->argv, xasprintf("--process=%s/process", directory));
    if (command->terminal_type[0] != '\0') {
        struct sockaddr_un address = {.sun_family = AF_UNIX};

        snprintf(address.sun_path, sizeof address.sun_path, "%s/console", directory);
        listener = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0);
        if (listener < 0 || bind(listener, (struct sockaddr *)&address, sizeof address) < 0 ||
            listen(listener, 1) < 0)
            return -errno;
        strlist_add_split(&runtime->argv, "--tty --console-socket", ' ');
        strlist_add(&runtime->argv, address.sun_path);
    }
    strlist_add(&runtime->argv, runtime->id);
    if (!run(&runtime->argv, &runtime->environment, command->ends) ||
        file_read_head(pid_path, pid, sizeof pid) <= 0)
        return -ENOEXEC;
    command->pid = (pid_t)strtol(pid, NULL, 10);
    return listener >= 0 ? receive_terminal(listener, command) : 0;
}

int container_start(const struct exec_unit *unit, struct container_command *command, struct err *err)
{
    _cleanup_(runtime_done) struct runtime runtime = {0};
    _cleanup_(closep) int conmon = open_inspected(unit, command->ends, "/proc/{{.State.ConmonPid}}");
    _cleanup_(closep) int root =
        command->user[0] != '\0' ? open_inspected(unit, command->ends, "/proc/{{.State.Pid}}/root") : -1;
    _cleanup_(closep) int directory = open(".", O_RDONLY | O_CLOEXEC);
    _cleanup_(freep) char *path = getcwd(NULL, 0);
    int r;

    if (!read_runtime(conmon, &runtime) || (command->user[0] != '\0' && root < 0))
        return err_set(err, -ESRCH, "Podman does not report its container as running");
    r = path != NULL ? write_process(directory, runtime.bundle, root, command, err) : -ENOENT;
    return r < 0 ? r : run_runtime(&runtime, path, command);
}
