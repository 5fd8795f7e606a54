/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/reports.h"

#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"

/* A field that has the same name and type in the message and in the stored report. */
struct field {
    size_t reported, kept; /* Its offsets. */
    size_t size;           /* A longer text is cut. */
};

#define OFFSETS(name) offsetof(Fleet__UnitReport, name), offsetof(struct scheduler_report, name)

static const struct field texts[] = {
    {OFFSETS(load_state), REPORT_WORD_MAX}, /* The first one owns the memory of all. */
    {OFFSETS(active_state), REPORT_WORD_MAX},   {OFFSETS(sub_state), REPORT_WORD_MAX},
    {OFFSETS(result), REPORT_WORD_MAX},         {OFFSETS(hash), REPORT_WORD_MAX},
    {OFFSETS(error), REPORT_ERROR_MAX},         {OFFSETS(skipped), REPORT_ERROR_MAX},
    {OFFSETS(preparing), REPORT_ERROR_MAX},     {OFFSETS(absent_credentials), REPORT_ERROR_MAX},
    {OFFSETS(warning), REPORT_ERROR_MAX},       {OFFSETS(last_exit), REPORT_EXIT_MAX},
    {OFFSETS(serving_fault), REPORT_ERROR_MAX},
};

static const struct field numbers[] = {
    {OFFSETS(generation), sizeof(uint64_t)},        {OFFSETS(asked), sizeof(uint64_t)},
    {OFFSETS(deferred), sizeof(uint64_t)},          {OFFSETS(run), sizeof(uint64_t)},
    {OFFSETS(restarted_wall_ms), sizeof(uint64_t)}, {OFFSETS(credentials_since), sizeof(uint64_t)},
    {OFFSETS(restarts), sizeof(uint32_t)},          {OFFSETS(launched), sizeof(protobuf_c_boolean)},
    {OFFSETS(serving), sizeof(Fleet__Serving)},
};

static const char *text_at(const void *record, size_t offset)
{
    return *(char *const *)((const char *)record + offset);
}

void report_done(struct scheduler_report *report)
{
    free(report->load_state);
    free(report->ports.items);
    free(report->surge_hash);
    free(report->surge_ports.items);
}

static bool text_equals(const char *kept, const char *reported, size_t max)
{
    return strncmp(kept, reported, max) == 0; /* Longer texts were cut when they were stored. */
}

static bool timer_equals(const struct scheduler_report *report, const Fleet__TimerReport *message)
{
    static const Fleet__TimerReport none = FLEET__TIMER_REPORT__INIT;

    if (message == NULL)
        message = &none;
    return report->timer.planned_wall_ms == message->planned_wall_ms &&
           report->timer.triggered_wall_ms == message->triggered_wall_ms &&
           report->timer_next_wall_ms == message->next_wall_ms &&
           report->timer_held_wall_ms == message->held_until_wall_ms;
}

static struct scheduler_run run_of(const Fleet__UnitReport *message)
{
    const Fleet__Run *run = message->present_run;
    struct scheduler_run ret = {0};

    if (run == NULL || run->invocation.len != INVOCATION_SIZE)
        return ret;
    memcpy(ret.invocation, run->invocation.data, INVOCATION_SIZE);
    ret.planned_wall_ms = run->planned_wall_ms;
    ret.begin_wall_ms = run->begin_wall_ms;
    return ret;
}

static bool run_equals(const struct scheduler_run *a, const struct scheduler_run *b)
{
    return memcmp(a->invocation, b->invocation, INVOCATION_SIZE) == 0 &&
           a->planned_wall_ms == b->planned_wall_ms && a->begin_wall_ms == b->begin_wall_ms;
}

unsigned reported_port(const struct reported_ports *ports, unsigned announced)
{
    for (size_t i = 0; i < ports->count; i++)
        if (ports->items[i].announced == announced)
            return ports->items[i].port;
    return 0;
}

static struct reported_ports ports_keep(Fleet__DynamicPort *const *messages, size_t count)
{
    struct reported_ports ports = {count > 0 ? xcalloc(count, sizeof *ports.items) : NULL, count};

    for (size_t i = 0; i < count; i++)
        ports.items[i] = (struct reported_port){messages[i]->announced, messages[i]->port};
    return ports;
}

static bool ports_equal(const struct reported_ports *ports, Fleet__DynamicPort *const *messages, size_t count)
{
    for (size_t i = 0; i < count && count == ports->count; i++)
        if (ports->items[i].announced != messages[i]->announced || ports->items[i].port != messages[i]->port)
            return false;
    return count == ports->count;
}

static bool surge_equals(const struct scheduler_report *report, const Fleet__SurgeReport *message)
{
    if (report->surge_hash == NULL || message == NULL)
        return report->surge_hash == NULL && message == NULL;
    return text_equals(report->surge_hash, message->hash, REPORT_WORD_MAX) &&
           ports_equal(&report->surge_ports, message->ports, message->n_ports);
}

bool report_equals(const struct scheduler_report *report, const Fleet__UnitReport *message)
{
    const struct scheduler_run run = run_of(message);

    for (const struct field *f = numbers; f < numbers + ARRAY_SIZE(numbers); f++)
        if (memcmp((const char *)report + f->kept, (const char *)message + f->reported, f->size) != 0)
            return false;
    for (const struct field *f = texts; f < texts + ARRAY_SIZE(texts); f++)
        if (!text_equals(text_at(report, f->kept), text_at(message, f->reported), f->size))
            return false;
    return ports_equal(&report->ports, message->ports, message->n_ports) &&
           surge_equals(report, message->surge) && run_equals(&report->present_run, &run) &&
           timer_equals(report, message->timer);
}

/* A leader keeps a report for each unit, and most texts are empty. So they share one allocation. */
static void keep_texts(struct scheduler_report *report, const Fleet__UnitReport *message)
{
    size_t sizes[ARRAY_SIZE(texts)], total = 0;
    char *at;

    for (size_t i = 0; i < ARRAY_SIZE(texts); i++) {
        sizes[i] = strnlen(text_at(message, texts[i].reported), texts[i].size);
        total += sizes[i] + 1;
    }
    at = xmalloc(total);
    for (size_t i = 0; i < ARRAY_SIZE(texts); i++) {
        *(char **)((char *)report + texts[i].kept) =
            memcpy(at, text_at(message, texts[i].reported), sizes[i]);
        at += sizes[i];
        *at++ = '\0';
    }
}

void report_set(struct scheduler_report *report, const Fleet__UnitReport *message)
{
    report_done(report);
    *report = (struct scheduler_report){
        .parsed_active = active_state_from_string(message->active_state),
        .parsed_sub = sub_state_from_string(message->sub_state),
        .parsed_result = job_result_from_string(message->result),
        .present_run = run_of(message),
        .ports = ports_keep(message->ports, message->n_ports),
    };
    for (const struct field *f = numbers; f < numbers + ARRAY_SIZE(numbers); f++)
        memcpy((char *)report + f->kept, (const char *)message + f->reported, f->size);
    keep_texts(report, message);
    if (message->surge != NULL) {
        report->surge_hash = xstrndup(message->surge->hash, REPORT_WORD_MAX);
        report->surge_ports = ports_keep(message->surge->ports, message->surge->n_ports);
    }
    if (message->timer == NULL)
        return;
    report->timer =
        (struct registry_timer){message->timer->planned_wall_ms, message->timer->triggered_wall_ms};
    report->timer_next_wall_ms = message->timer->next_wall_ms;
    report->timer_held_wall_ms = message->timer->held_until_wall_ms;
}
