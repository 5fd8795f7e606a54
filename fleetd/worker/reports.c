/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/worker/reports.h"

#include <stdlib.h>

#include "base/alloc.h"
#include "base/hex.h"
#include "protocol/report_pieces.h"

static Fleet__Run *new_run_message(const char *unit, const char *invocation, uint64_t planned_ms,
                                   uint64_t begin_ms)
{
    Fleet__Run *message = NEW0(Fleet__Run);
    uint8_t id[INVOCATION_SIZE];

    fleet__run__init(message);
    message->unit = xstrdup(unit);
    if (id_from_hex(invocation, id, sizeof id))
        message->invocation = (ProtobufCBinaryData){sizeof id, xmemdup(id, sizeof id)};
    message->planned_wall_ms = planned_ms;
    message->begin_wall_ms = begin_ms;
    return message;
}

static Fleet__Run *run_message(const struct agent_run *run)
{
    Fleet__Run *message = new_run_message(run->unit, run->invocation, run->planned_ms, run->begin_ms);

    message->result = (Fleet__RunResult)run->result; /* The same numbers (run_note.h). */
    message->end_wall_ms = run->end_ms;
    message->exit_status = run->exit_status;
    message->reason = xstrdup(run->reason);
    message->cpu_usec = run->cpu_usec;
    message->memory_peak = run->memory_peak;
    message->hash = xstrdup(run->hash);
    message->generation = run->generation;
    return message;
}

/* NULL: it is no timer, or there is nothing to report. */
static Fleet__TimerReport *timer_message(const struct agent_report *report)
{
    Fleet__TimerReport *message;

    if (report->timer.planned_ms == 0 && report->timer_next_ms == 0 && report->timer_held_ms == 0)
        return NULL;
    message = NEW0(Fleet__TimerReport);
    fleet__timer_report__init(message);
    message->planned_wall_ms = report->timer.planned_ms;
    message->triggered_wall_ms = report->timer.triggered_ms;
    message->next_wall_ms = report->timer_next_ms;
    message->held_until_wall_ms = report->timer_held_ms;
    return message;
}

static Fleet__DynamicPort **port_messages(const struct agent_ports *ports, size_t *ret_count)
{
    Fleet__DynamicPort **messages;

    *ret_count = ports != NULL ? ports->count : 0;
    if (*ret_count == 0)
        return NULL;
    messages = xcalloc(ports->count, sizeof *messages);
    for (size_t i = 0; i < ports->count; i++) {
        messages[i] = NEW0(Fleet__DynamicPort);
        fleet__dynamic_port__init(messages[i]);
        messages[i]->announced = ports->items[i].announced;
        messages[i]->port = ports->items[i].port;
    }
    return messages;
}

static Fleet__SurgeReport *surge_message(const struct agent_report *report)
{
    Fleet__SurgeReport *message;

    if (report->surge_hash == NULL)
        return NULL;
    message = NEW0(Fleet__SurgeReport);
    fleet__surge_report__init(message);
    message->hash = xstrdup(report->surge_hash);
    message->ports = port_messages(report->surge_ports, &message->n_ports);
    return message;
}

Fleet__ImageDigest *reports_digest_message(const struct agent_digest *resolved)
{
    Fleet__ImageDigest *message;

    if (resolved->digest == NULL || resolved->digest[0] == '\0')
        return NULL;
    message = NEW0(Fleet__ImageDigest);
    fleet__image_digest__init(message);
    message->hash = xstrdup(resolved->hash);
    message->digest = xstrdup(resolved->digest);
    return message;
}

static Fleet__UnitReport *report_message(const struct agent_report *report)
{
    Fleet__UnitReport *message = NEW0(Fleet__UnitReport);

    fleet__unit_report__init(message);
    message->name = xstrdup(report->name);
    message->load_state = xstrdup(report->load_state);
    message->active_state = xstrdup(report->active_state);
    message->sub_state = xstrdup(report->sub_state);
    message->hash = xstrdup(report->hash);
    message->generation = report->generation;
    message->result = xstrdup(report->result);
    message->error = xstrdup(report->error);
    if (report->preparing != NULL)
        message->preparing = xstrdup(report->preparing);
    message->credentials_since = report->credentials_since;
    if (report->absent_credentials != NULL)
        message->absent_credentials = xstrdup(report->absent_credentials);
    if (report->warning != NULL)
        message->warning = xstrdup(report->warning);
    message->resolved = reports_digest_message(&report->resolved);
    message->launched = report->launched;
    message->asked = report->asked;
    message->deferred = report->deferred;
    message->gone = report->gone;
    message->run = report->run;
    message->restarts = report->restarts;
    message->last_exit = xstrdup(report->last_exit != NULL ? report->last_exit : "");
    message->restarted_wall_ms = report->restarted_wall_ms;
    message->skipped = xstrdup(report->skipped);
    message->n_ended_runs = report->run_count;
    message->ended_runs = xcalloc(report->run_count, sizeof *message->ended_runs);
    for (size_t i = 0; i < report->run_count; i++)
        message->ended_runs[i] = run_message(&report->runs[i]);
    if (report->present_run[0] != '\0')
        message->present_run = new_run_message(report->name, report->present_run,
                                               report->present_run_planned_ms, report->present_run_begin_ms);
    message->timer = timer_message(report);
    message->ports = port_messages(report->ports, &message->n_ports);
    message->surge = surge_message(report);
    return message;
}

void reports_add(const struct agent_report *report, void *data)
{
    struct report_list *list = data;

    GROW(list->items, list->capacity, list->count + 1);
    list->items[list->count++] = report_message(report);
}

void reports_clear(struct report_list *list)
{
    for (size_t i = 0; i < list->count; i++)
        fleet__unit_report__free_unpacked(list->items[i], NULL);
    list->count = 0;
}

void reports_done(struct report_list *list)
{
    reports_clear(list);
    free(list->items);
    *list = (struct report_list){0};
}

static bool send_piece(const Fleet__SessionUp *piece, void *data)
{
    return uplink_send(data, piece);
}

void reports_send(struct worker *worker)
{
    struct report_list *list = &worker->reports;

    if (list->count == 0)
        return;
    /* What has changed since the session was opened is sent when the leader has accepted it. */
    if (worker->uplink != NULL && uplink_is_opening(worker->uplink))
        return;
    worker->callbacks->on_reports(list->items, list->count, worker->data);
    if (worker->uplink != NULL && uplink_is_open(worker->uplink)) {
        reports_cut_texts(list->items, list->count);
        reports_send_pieces(list->items, list->count, send_piece, worker->uplink);
    }
    reports_clear(list);
}
