/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/reports.h"

#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/shared_texts.h"
#include "protocol/private_ports.h"
#include "units/publish.h"

/* A field that has the same name and type in the message and in the stored report. */
struct field {
    size_t reported, kept; /* Its offsets. */
    size_t size;           /* A longer text is cut. */
};

#define OFFSETS(name) offsetof(Fleet__UnitReport, name), offsetof(struct scheduler_report, name)
#define DETAIL(name)  offsetof(Fleet__UnitReport, name), offsetof(struct report_details, name)

/* Each table ends with a field of size 0. The first text of a table owns the memory of all. */
static const struct field texts[] = {
    {OFFSETS(load_state), REPORT_WORD_MAX}, {OFFSETS(active_state), REPORT_WORD_MAX},
    {OFFSETS(sub_state), REPORT_WORD_MAX},  {OFFSETS(result), REPORT_WORD_MAX},
    {OFFSETS(hash), REPORT_WORD_MAX},       {OFFSETS(error), REPORT_ERROR_MAX},
    {OFFSETS(skipped), REPORT_ERROR_MAX},   {0},
};

static const struct field numbers[] = {
    {OFFSETS(generation), sizeof(uint64_t)},
    {OFFSETS(asked), sizeof(uint64_t)},
    {OFFSETS(run), sizeof(uint64_t)},
    {OFFSETS(restarts), sizeof(uint32_t)},
    {OFFSETS(launched), sizeof(protobuf_c_boolean)},
    {OFFSETS(serving), sizeof(Fleet__Serving)},
    {OFFSETS(serving_ports), sizeof(uint32_t)},
    {0},
};

static const struct field detail_texts[] = {
    {DETAIL(preparing), REPORT_ERROR_MAX},     {DETAIL(absent_credentials), REPORT_ERROR_MAX},
    {DETAIL(warning), REPORT_ERROR_MAX},       {DETAIL(last_exit), REPORT_EXIT_MAX},
    {DETAIL(serving_fault), REPORT_ERROR_MAX}, {DETAIL(refused), PORTS_REFUSED_SIZE},
    {DETAIL(host_file), REPORT_PATH_MAX},      {DETAIL(relaunch), REPORT_ERROR_MAX},
    {DETAIL(leak), REPORT_ERROR_MAX},          {0},
};

static const struct field detail_numbers[] = {
    {DETAIL(late_surge), sizeof(uint64_t)},
    {DETAIL(url_order), sizeof(uint64_t)},
    {DETAIL(deferred), sizeof(uint64_t)},
    {DETAIL(restarted_wall_ms), sizeof(uint64_t)},
    {DETAIL(credentials_since), sizeof(uint64_t)},
    {DETAIL(credential_count), sizeof(uint32_t)},
    {0},
};

static const struct report_details no_details = REPORT_NO_DETAILS;

static const char *text_at(const void *record, size_t offset)
{
    return *(char *const *)((const char *)record + offset);
}

void report_done(struct scheduler_report *report)
{
    const struct report_details *details = report->details;

    shared_texts_release(report->load_state);
    if (details == NULL || details == &no_details)
        return;
    shared_texts_release(details->preparing);
    free(details->ports.items);
    free(details->surge_hash);
    free(details->surge_ports.items);
    free(details->urls);
    free((void *)details);
}

static bool text_equals(const char *kept, const char *reported, size_t max)
{
    return strncmp(kept, reported, max) == 0; /* Longer texts were cut when they were stored. */
}

static bool timer_equals(const struct report_details *details, const Fleet__TimerReport *message)
{
    static const Fleet__TimerReport none = FLEET__TIMER_REPORT__INIT;

    if (message == NULL)
        message = &none;
    return details->timer.planned_wall_ms == message->planned_wall_ms &&
           details->timer.triggered_wall_ms == message->triggered_wall_ms &&
           details->timer_next_wall_ms == message->next_wall_ms &&
           details->timer_held_wall_ms == message->held_until_wall_ms;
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

static bool surge_equals(const struct report_details *details, const Fleet__SurgeReport *message)
{
    if (details->surge_hash == NULL || message == NULL)
        return details->surge_hash == NULL && message == NULL;
    return text_equals(details->surge_hash, message->hash, REPORT_WORD_MAX) &&
           ports_equal(&details->surge_ports, message->ports, message->n_ports) &&
           details->surge_lacks_url == (message->lacks_url != 0);
}

static size_t url_count_of(const Fleet__UnitReport *message)
{
    return message->n_urls < PUBLISHED_URLS_MAX ? message->n_urls : PUBLISHED_URLS_MAX;
}

static struct url_response response_of(const Fleet__UrlResponse *message)
{
    return (struct url_response){
        .status = message->status <= URL_STATUS_MAX ? (uint16_t)message->status : URL_STATUS_CLOSED,
        .is_late = message->is_late != 0,
        .is_slow = message->is_slow != 0,
        .is_stale = message->is_stale != 0,
        .has_served = message->has_served != 0,
    };
}

static bool urls_equal(const struct report_details *details, const Fleet__UnitReport *message)
{
    if (details->url_count != url_count_of(message))
        return false;
    for (size_t i = 0; i < details->url_count; i++)
        if (!url_response_equals(details->urls[i], response_of(message->urls[i])))
            return false;
    return true;
}

static bool fields_equal(const void *kept, const struct field *number_fields, const struct field *text_fields,
                         const Fleet__UnitReport *message)
{
    for (const struct field *f = number_fields; f->size > 0; f++)
        if (memcmp((const char *)kept + f->kept, (const char *)message + f->reported, f->size) != 0)
            return false;
    for (const struct field *f = text_fields; f->size > 0; f++)
        if (!text_equals(text_at(kept, f->kept), text_at(message, f->reported), f->size))
            return false;
    return true;
}

static bool details_equal(const struct report_details *details, const Fleet__UnitReport *message)
{
    const struct scheduler_run run = run_of(message);

    return fields_equal(details, detail_numbers, detail_texts, message) &&
           ports_equal(&details->ports, message->ports, message->n_ports) &&
           surge_equals(details, message->surge) && run_equals(&details->present_run, &run) &&
           timer_equals(details, message->timer) && urls_equal(details, message);
}

bool report_equals(const struct scheduler_report *report, const Fleet__UnitReport *message)
{
    return fields_equal(report, numbers, texts, message) && details_equal(report->details, message);
}

/* A leader keeps a report for each unit, and most reports have the same texts. */
static void keep_fields(void *kept, const struct field *number_fields, const struct field *text_fields,
                        const Fleet__UnitReport *message)
{
    const char *copies[ARRAY_SIZE(texts) + ARRAY_SIZE(detail_texts)];
    size_t sizes[ARRAY_SIZE(copies)] = {0}, count = 0;

    for (const struct field *f = number_fields; f->size > 0; f++)
        memcpy((char *)kept + f->kept, (const char *)message + f->reported, f->size);
    for (const struct field *f = text_fields; f->size > 0; f++) {
        copies[count] = text_at(message, f->reported);
        sizes[count++] = f->size;
    }
    shared_texts_make(copies, sizes, count);
    for (size_t i = 0; i < count; i++)
        *(char **)((char *)kept + text_fields[i].kept) = (char *)copies[i];
}

static struct report_details *details_new(const Fleet__UnitReport *message)
{
    struct report_details *details = NEW0(struct report_details);

    keep_fields(details, detail_numbers, detail_texts, message);
    details->present_run = run_of(message);
    details->ports = ports_keep(message->ports, message->n_ports);
    if (message->surge != NULL) {
        details->surge_hash = xstrndup(message->surge->hash, REPORT_WORD_MAX);
        details->surge_ports = ports_keep(message->surge->ports, message->surge->n_ports);
        details->surge_lacks_url = message->surge->lacks_url != 0;
    }
    details->url_count = url_count_of(message);
    if (details->url_count > 0)
        details->urls = xcalloc(details->url_count, sizeof *details->urls);
    for (size_t i = 0; i < details->url_count; i++)
        details->urls[i] = response_of(message->urls[i]);
    if (message->timer != NULL) {
        details->timer =
            (struct registry_timer){message->timer->planned_wall_ms, message->timer->triggered_wall_ms};
        details->timer_next_wall_ms = message->timer->next_wall_ms;
        details->timer_held_wall_ms = message->timer->held_until_wall_ms;
    }
    return details;
}

void report_set(struct scheduler_report *report, const Fleet__UnitReport *message)
{
    report_done(report);
    *report = (struct scheduler_report){
        .parsed_active = active_state_from_string(message->active_state),
        .parsed_sub = sub_state_from_string(message->sub_state),
        .parsed_result = job_result_from_string(message->result),
        .details = details_equal(&no_details, message) ? &no_details : details_new(message),
    };
    keep_fields(report, numbers, texts, message);
}
