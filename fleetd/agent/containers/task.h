/* SPDX-License-Identifier: Apache-2.0 */
/* A task runs commands of Podman, which cannot run in fleetd's sandbox, in a helper (prepare/helper.h), and
 * returns their standard output. The helper's name follows from the commands. So equal tasks run one after
 * the other, and a new fleetd joins the task of the previous one. */
#pragma once

#include "fleetd/agent/prepare/step.h"

struct podman_order {
    const char *description;
    const struct unit_file *service;   /* Options of [Service] (commands.h). */
    ProtobufCBinaryData registry_auth; /* containers-auth.json(5); empty: the host's own. */
    bool is_removal;                   /* Later tasks wait for its end, so none finds what is about to go. */
    void (*on_end)(void *data);        /* Must not free a task. */
    void *data;
};

struct podman_task *podman_task_start(struct agent *agent, const struct podman_order *order);

/* Also cancels the task. Accepts NULL. */
void podman_task_free(struct podman_task *task);

/* *ret_text is the output if the task is done, or the reason if it has failed. It belongs to the task. */
enum prepare_result podman_task_result(struct podman_task *task, const char **ret_text);

/* Removes the files of tasks that an earlier fleetd has left. */
void podman_tasks_collect(struct agent *agent);
