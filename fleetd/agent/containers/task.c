/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/containers/task.h"

#include <errno.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/directory.h"
#include "fleetd/agent/containers/commands.h"
#include "fleetd/agent/containers/disk.h"
#include "units/exec_line.h"

/* A task's directory has the name of its helper, and these files. */
#define TASK_PREFIX HELPER_PREPARE "podman-"
#define OUTPUT_FILE "output"
#define AUTH_FILE   "auth.json"

struct podman_task {
    struct agent *agent;
    char *name, *directory, *text;
    ProtobufCBinaryData registry_auth;
    bool is_removal;
    void (*on_end)(void *data);
    void *data;
    struct helper *helper; /* NULL: the task waits for another one, or could not be started. */
    char *output, *failure;
    struct podman_task *prev, *next;
};

static char *helper_text(const struct podman_order *order, const char *directory)
{
    _cleanup_(freep) char *description = exec_line_escape(order->description, false),
                          *path = exec_line_escape(directory, false),
                          *service = unit_file_serialize(order->service, NULL);
    struct strbuf text = {0};

    /* RemainAfterExit= is for a fleetd that has missed the end. */
    strbuf_addf(&text,
                "[Unit]\nDescription=%s\nCollectMode=inactive-or-failed\nStartLimitIntervalSec=0\n\n%s\n"
                "[Service]\nType=oneshot\nRemainAfterExit=yes\nRestart=no\nTimeoutStopSec=10s\n"
                "StandardOutput=append:%s/" OUTPUT_FILE "\nStandardError=journal\n",
                description, service, path);
    if (order->registry_auth.len > 0)
        strbuf_addf(&text, "Environment=\"REGISTRY_AUTH_FILE=%s/" AUTH_FILE "\"\n", path);
    return strbuf_take(&text);
}

static bool must_wait(const struct podman_task *task)
{
    for (const struct podman_task *other = task->agent->podman.tasks; other != task; other = other->next)
        if (other->is_removal || streq(other->name, task->name))
            return true;
    return false;
}

static void begin(struct podman_task *task)
{
    struct agent *agent = task->agent;
    const struct strlist no_tokens = {0};
    struct helper *left = helper_find_leftover(agent, task->name);
    _cleanup_(freep) char *output = left != NULL ? podman_file_read(task->directory, OUTPUT_FILE) : NULL;
    struct err err = {0};
    int r;

    /* The previous fleetd has removed the output, and has ended before it could stop the helper. */
    if (left != NULL && output == NULL)
        helper_stop(agent, left);
    if (output == NULL)
        podman_file_remove(agent->podman.directory, task->name);
    r = podman_directory_make(task->directory, &err);
    if (r >= 0 && task->registry_auth.len > 0)
        r = podman_file_write(task->directory, AUTH_FILE, task->registry_auth.data, task->registry_auth.len,
                              &err);
    if (r >= 0) {
        task->helper = helper_start(agent, task->name, task->text, &no_tokens, task->on_end, task->data);
        return;
    }
    task->failure = xstrdup(err_text(&err, r));
    task->on_end(task->data);
}

struct podman_task *podman_task_start(struct agent *agent, const struct podman_order *order)
{
    _cleanup_(freep) char *anonymous = helper_text(order, "");
    struct podman_task *task = NEW0(struct podman_task);
    char hash[UNIT_HASH_SIZE];
    struct err err = {0};

    unit_hash(anonymous, strlen(anonymous), hash);
    *task = (struct podman_task){
        .agent = agent,
        .name = xasprintf(TASK_PREFIX "%.16s.service", hash),
        .is_removal = order->is_removal,
        .on_end = order->on_end,
        .data = order->data,
    };
    task->directory = xasprintf("%s/%s", agent->podman.directory, task->name);
    task->text = helper_text(order, task->directory);
    if (order->registry_auth.len > 0)
        task->registry_auth = (ProtobufCBinaryData){
            order->registry_auth.len, xmemdup(order->registry_auth.data, order->registry_auth.len)};
    DL_APPEND(agent->podman.tasks, task);
    if (unit_file_check(order->service, &err) < 0)
        task->failure = xstrdup(err.text);
    else if (!must_wait(task))
        begin(task);
    return task;
}

void podman_task_free(struct podman_task *task)
{
    struct agent *agent;

    if (task == NULL)
        return;
    agent = task->agent;
    DL_DELETE(agent->podman.tasks, task);
    if (task->helper != NULL)
        helper_stop(agent, task->helper);
    if (task->helper != NULL && !agent->closing)
        podman_file_remove(agent->podman.directory, task->name);
    for (struct podman_task *other = agent->podman.tasks; other != NULL; other = other->next)
        if (!agent->closing && other->helper == NULL && other->failure == NULL && !must_wait(other))
            begin(other);
    free(task->name);
    free(task->directory);
    free(task->text);
    free(task->registry_auth.data);
    free(task->output);
    free(task->failure);
    free(task);
}

enum prepare_result podman_task_result(struct podman_task *task, const char **ret_text)
{
    const enum helper_state state = task->helper != NULL ? task->helper->state : HELPER_QUEUED;

    if (task->output == NULL && task->failure == NULL && state == HELPER_FAILED)
        task->failure = podman_shorten_failure(task->helper->failure);
    if (task->output == NULL && task->failure == NULL && state == HELPER_UP) {
        task->output = podman_file_read(task->directory, OUTPUT_FILE);
        if (task->output == NULL)
            task->failure = xasprintf("cannot read %s/" OUTPUT_FILE ": %s", task->directory, strerror(errno));
    }
    *ret_text = task->failure != NULL ? task->failure : task->output;
    return task->failure != NULL ? PREPARE_FAILED : task->output != NULL ? PREPARE_DONE : PREPARE_WAITING;
}

static bool has_helper(const struct agent *agent, const char *name)
{
    for (const struct helper *helper = agent->helpers.all; helper != NULL; helper = helper->next)
        if (streq(helper->name, name) && helper->state != HELPER_STOPPING)
            return true;
    return false;
}

void podman_tasks_collect(struct agent *agent)
{
    _cleanup_(closedirp) DIR *dir = opendir(agent->podman.directory);

    DIRECTORY_FOREACH (entry, dir)
        if (str_has_prefix(entry->d_name, TASK_PREFIX) && !has_helper(agent, entry->d_name))
            podman_file_remove(agent->podman.directory, entry->d_name);
}
