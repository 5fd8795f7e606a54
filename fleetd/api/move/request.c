/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/api/move/request.h"

#include <errno.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/http/json.h"
#include "fleetd/scheduler/homes/restore.h"
#include "protocol/move_task.h"
#include "raftstore/registry/machine_names.h"

const char *move_request_hostname(const struct api_request *request, const char *machine_id)
{
    return registry_machine_name(api_registry(request), machine_id);
}

bool move_request_is_older(const struct api_request *request, const char *machine_id)
{
    const struct registry_machine *machine = registry_machine(api_registry(request), machine_id);

    return machine != NULL && machine->registered && machine->level < MOVE_CHECKS_LEVEL;
}

void move_request_warn_of_older(const struct api_request *request, json_t *json, const char *machine_id,
                                const char *omission)
{
    _cleanup_(freep) char *text = xasprintf("%s runs an older fleet, which does not check %s",
                                            move_request_hostname(request, machine_id), omission);

    if (move_request_is_older(request, machine_id))
        http_json_add_text(json, "warnings", text);
}

int move_request_propose(struct home_request *work, enum move_phase phase, api_step *applied)
{
    Fleet__ChangeMove body = FLEET__CHANGE_MOVE__INIT;

    body.id = work->move_id;
    body.unit = work->unit;
    body.to = work->to;
    body.phase = phase;
    body.allows_setuid = phase == MOVE_COPYING && work->allows_setuid;
    body.kind = phase == MOVE_COPYING ? work->kind : MOVE_PLAIN;
    body.kept_id = work->kept_id;
    if (phase == MOVE_FORGOTTEN && name_map_count(&work->asked.results) == 0 &&
        registry_level(api_registry(work->request)) >= FEATURE_LEVEL_RETURNS)
        body.remark = (char *)"its old copy is forgotten, because that machine was removed";
    return api_propose(work->request, &body.base, applied);
}

void move_request_ask(struct home_request *work, const char *machine_id, const struct registry_move *move,
                      Fleet__MoveTask task, uint64_t timeout_ms)
{
    Fleet__HostRequest query = FLEET__HOST_REQUEST__INIT;

    registry_fill_move_query(api_registry(work->request), move, &task, &query);
    query.is_dry_run = work->is_dry_run && task.kind == MOVE_TASK_PURGE;
    work->asked.request = work->request;
    work->asked.parse = ask_parse_object;
    ask_group_add(&work->asked, machine_id, query, timeout_ms);
}

bool move_request_refuse_failure(const struct home_request *work)
{
    _cleanup_(strbuf_done) struct strbuf text = {0};

    NAME_MAP_FOREACH (const struct ask_result, result, &work->asked.results)
        if (result->json == NULL)
            strbuf_addf(&text, "%s%s: %.400s", text.size > 0 ? "; " : "",
                        move_request_hostname(work->request, name_map_name(result)),
                        result->error ?: "invalid response");
    if (text.size > 0)
        api_answer_error(work->request, 409, "%s", text.text);
    return text.size > 0;
}

int move_request_check_verified(const struct api_request *request, const struct registry_home *home,
                                struct err *err)
{
    if (home == NULL ||
        (home->backup_version == 0 && scheduler_rival(api_scheduler(request), home) == RIVAL_NONE))
        return 0;
    return err_set(err, -EBUSY, "the data of %s may be outdated%s: see fleetctl explain %s", home->unit,
                   registry_lost_since(api_registry(request)) != 0 ? " since the restore" : "", home->unit);
}
