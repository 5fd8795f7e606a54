/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/containers/state.h"

#include "base/alloc.h"

void container_use(struct preparation *p, const char *kind, const char *value)
{
    _cleanup_(freep) char *token = xasprintf("%s%s", kind, value);

    prepare_use(p, token);
}

enum prepare_result container_run(struct preparation *p, struct container_state *state,
                                  const struct unit_file *service, const char *doing, const char *what)
{
    _cleanup_(freep) char *description = xasprintf("Prepare %s: %s", p->name, doing);
    enum prepare_result result;
    const char *text;

    if (state->task == NULL)
        state->task = podman_task_start(
            p->agent, &(struct podman_order){
                          .description = description, .service = service, .on_end = prepare_wake, .data = p});
    result = podman_task_result(state->task, &text);
    if (result == PREPARE_WAITING)
        return prepare_wait(p, "%s", doing);
    if (result == PREPARE_FAILED)
        return prepare_fail(p, "cannot %s: %s", what, text);
    free(state->output);
    state->output = xstrdup(text);
    podman_task_free(TAKE_PTR(state->task));
    return PREPARE_DONE;
}
