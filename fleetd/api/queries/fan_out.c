/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/api/queries/fan_out.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include <utlist.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/api/authorize.h"
#include "fleetd/api/machines/machines.h"
#include "fleetd/api/queries/run_journals.h"
#include "fleetd/http/json.h"
#include "protocol/limits.h"

#define ASK_MS               6000u               /* The time that a host has for its answer. */
#define ANSWER_MAX           (FRAME_MAX / 4 * 3) /* Of the whole answer, on its way to the client's host. */
#define ANSWER_BYTES         (32u * 1024)        /* Each host may use at least so much. */
#define NEW_LINES            10u   /* From a host that is new to a client that follows a unit. */
#define FEATURE_LEVEL_SEARCH 2u    /* An older host ignores the times of a search. */
#define SILENT_MS            2000u /* See set_due(). */

/* Ends all questions, and the wait for new entries. */
static void forget_questions(struct api_hosts *hosts)
{
    api_request_delist(hosts->request);
    hosts->follows = false;
    for (size_t i = 0; i < hosts->count; i++) {
        struct asked_host *asked = &hosts->asked[i];

        api_ask_cancel(asked->ask);
        json_decref(asked->answer);
        free(asked->error);
        free(asked->units);
        free(asked->invocations);
    }
    hosts->count = hosts->pending = hosts->left_out = 0;
}

static void hosts_free(void *data)
{
    struct api_hosts *hosts = data;

    forget_questions(hosts);
    free(hosts->asked);
    json_decref(hosts->body);
    strlist_done(&hosts->properties);
    free(hosts->volume);
    strlist_done(&hosts->units);
    free(hosts->runs);
    free(hosts->past.items);
    followed_units_done(&hosts->followed);
    strlist_done(&hosts->left);
    strlist_done(&hosts->ended);
    strlist_done(&hosts->cursors);
    free(hosts);
}

/* Whether the machine has the unit, or is lost and had it: the unit may still run there. */
static bool has_unit(const struct api_request *request, const struct registry_unit *unit,
                     const char *machine_id)
{
    const struct scheduler *scheduler = api_scheduler(request);

    if (scheduler_machine_wants(scheduler, machine_id, unit) ||
        scheduler_machine_has(scheduler, machine_id, unit->name))
        return true;
    return scheduler_machine_state(scheduler, machine_id) == MACHINE_LOST &&
           unit->desired != UNIT_STATE_INACTIVE &&
           (scheduler_machine_had(scheduler, machine_id, unit->name) ||
            registry_previous_on(unit, machine_id) != NULL);
}

static const char *cursor_of(const struct api_hosts *hosts, const char *machine_id)
{
    for (size_t i = 0; i + 1 < hosts->cursors.count; i += 2)
        if (streq(hosts->cursors.items[i], machine_id))
            return hosts->cursors.items[i + 1];
    return "";
}

static bool is_about_journals(const struct api_hosts *hosts)
{
    return hosts->question.question == FLEET__HOST_QUESTION__HOST_QUESTION_JOURNAL ||
           hosts->question.question == FLEET__HOST_QUESTION__HOST_QUESTION_SEARCH;
}

/* Whether the request may read journal entries from before the unit has left a machine. The machine may
 * have a service of its own with this name, so only operators may, who can read that one, too. */
static bool may_read_past(const struct api_hosts *hosts)
{
    struct err err = {0};

    return is_about_journals(hosts) && api_admit(hosts->request, PKI_ROLE_OPERATOR, &err) == 0;
}

/* Whether the client has read the machine's journal, and may read on there. The unit's last entries may have
 * come after that, just before the unit has left the machine. */
static bool may_read_on(const struct api_hosts *hosts, const char *machine_id)
{
    return cursor_of(hosts, machine_id)[0] != '\0' &&
           scheduler_machine_state(api_scheduler(hosts->request), machine_id) == MACHINE_READY &&
           may_read_past(hosts);
}

/* Whether a run of the job has ended on the machine, which may have no other trace of it. */
static bool has_run(const struct registry_unit *unit, const char *machine_id)
{
    for (size_t i = 0; i < unit->runs.count; i++)
        if (streq(unit->runs.items[i].machine_id, machine_id))
            return true;
    return false;
}

/* Whether to ask the machine about the unit: it has the unit, or the request names the machine. */
static bool should_ask(const struct api_hosts *hosts, const struct registry_unit *unit,
                       const char *machine_id)
{
    const char *only = api_query(hosts->request, "machineID");

    if (hosts->run_machine_id[0] != '\0')
        return streq(hosts->run_machine_id, machine_id) && (only[0] == '\0' || streq(only, machine_id));
    if (run_journals_has(hosts, unit->name, NULL))
        return run_journals_has(hosts, unit->name, machine_id) &&
               (only[0] == '\0' || streq(only, machine_id));
    if (hosts->output)
        return has_run(unit, machine_id) || has_unit(hosts->request, unit, machine_id);
    if (only[0] == '\0')
        return has_unit(hosts->request, unit, machine_id) || may_read_on(hosts, machine_id);
    return streq(only, machine_id) && (has_unit(hosts->request, unit, machine_id) || may_read_past(hosts));
}

/* The same for a unit that does not exist any more. If it is followed, it may have written its last entries
 * since the previous request. */
static bool should_ask_about_removed(const struct api_hosts *hosts, const char *machine_id)
{
    if (api_hosts_wants_past(hosts) && streq(api_query(hosts->request, "machineID"), machine_id))
        return may_read_past(hosts);
    return hosts->followed.patterns.count > 0 && may_read_on(hosts, machine_id);
}

bool api_hosts_wants_past(const struct api_hosts *hosts)
{
    return is_about_journals(hosts) && hosts->run == 0 && streq(api_query(hosts->request, "past"), "yes");
}

struct asked_host *api_hosts_find(const struct api_hosts *hosts, const char *machine_id)
{
    for (size_t i = 0; i < hosts->count; i++)
        if (streq(hosts->asked[i].machine_id, machine_id))
            return &hosts->asked[i];
    return NULL;
}

static struct asked_host *add_asked(struct api_hosts *hosts, const char *machine_id)
{
    struct asked_host *asked;

    /* An order is for all hosts, and has short answers. */
    if (hosts->count >= API_HOSTS_ASKED_MAX &&
        hosts->question.question != FLEET__HOST_QUESTION__HOST_QUESTION_ORDER)
        return NULL;
    GROW(hosts->asked, hosts->capacity, hosts->count + 1);
    asked = &hosts->asked[hosts->count++];
    *asked = (struct asked_host){.hosts = hosts, .from = cursor_of(hosts, machine_id)};
    memcpy(asked->machine_id, machine_id, sizeof asked->machine_id);
    return asked;
}

static void add_unit(struct asked_host *asked, char *name)
{
    GROW(asked->units, asked->unit_capacity, asked->unit_count + 1);
    asked->units[asked->unit_count++] = name;
    if (run_journals_has(asked->hosts, name, NULL))
        return;
    asked->units[asked->unit_count - 1] = asked->units[asked->present];
    asked->units[asked->present++] = name;
}

/* Adds the hosts that have the unit. If there are too many together with those of other units, the unit is
 * left for another request. But a search in journals takes as many hosts as possible. */
static void add_hosts(struct api_hosts *hosts, char *name)
{
    const struct registry_unit *unit = registry_unit(api_registry(hosts->request), name);
    size_t machine_count, count = 0, new_count = 0, left_out = 0;
    const struct registry_machine *const *machines =
        registry_machines(api_registry(hosts->request), &machine_count);
    _cleanup_(freep) const char **ids = xcalloc(machine_count + 1, sizeof *ids);

    for (size_t i = 0; i < machine_count; i++)
        if (unit != NULL ? should_ask(hosts, unit, machines[i]->id)
                         : should_ask_about_removed(hosts, machines[i]->id)) {
            ids[count++] = machines[i]->id;
            new_count += api_hosts_find(hosts, machines[i]->id) == NULL;
        }
    if (hosts->count > 0 && hosts->count + new_count > API_HOSTS_ASKED_MAX &&
        hosts->question.question != FLEET__HOST_QUESTION__HOST_QUESTION_SEARCH) {
        strlist_add(&hosts->left, name);
        return;
    }
    for (size_t i = 0; i < count; i++) {
        struct asked_host *asked = api_hosts_find(hosts, ids[i]);

        if (asked == NULL)
            asked = add_asked(hosts, ids[i]);
        if (asked == NULL) {
            left_out++;
            continue;
        }
        add_unit(asked, name);
    }
    if (left_out > hosts->left_out)
        hosts->left_out = left_out;
    if (left_out > 0)
        strlist_remove(&hosts->ended, name); /* The answer lacks some of its output. */
}

char *api_hosts_why_not_past(const struct api_hosts *hosts, const char *machine_id)
{
    const struct registry_machine *machine = registry_machine(api_registry(hosts->request), machine_id);

    if (machine == NULL || !machine->registered)
        return xstrdup("it was removed from the cluster");
    if (!may_read_past(hosts))
        return xstrdup("reading the journal of a machine that a unit has left requires the operator role");
    return api_machine_silence(hosts->request, machine_id);
}

/* Adds the machines that the units have left, as far as the request has places for them. */
static void add_past_hosts(struct api_hosts *hosts)
{
    if (!api_hosts_wants_past(hosts) || api_query(hosts->request, "machineID")[0] != '\0')
        return;
    hosts->past.count = 0;
    for (size_t i = 0; i < hosts->units.count; i++)
        if (!run_journals_has(hosts, hosts->units.items[i], NULL))
            past_machines_add(&hosts->past, api_registry(hosts->request), hosts->units.items[i],
                              hosts->search.since_usec / 1000);
    for (size_t i = 0; i < hosts->past.count; i++) {
        const struct past_machine *past = &hosts->past.items[i];
        _cleanup_(freep) char *why_not = api_hosts_why_not_past(hosts, past->machine_id);
        struct asked_host *asked = api_hosts_find(hosts, past->machine_id);

        if (why_not != NULL)
            continue;
        if (asked == NULL)
            asked = add_asked(hosts, past->machine_id);
        if (asked != NULL && !api_hosts_asks_about(asked, past->unit))
            add_unit(asked, past->unit);
    }
}

static void hosts_answer(struct api_hosts *hosts);

static bool has_entries(const struct asked_host *asked)
{
    return json_array_size(json_object_get(asked->answer, "entries")) > 0;
}

/* Whether the request can be answered: all hosts have answered; or, if it follows a journal, one host has
 * new entries, or a new host has told its place in the journal. A host that cannot be asked may be back soon:
 * see api_hosts_check(). */
static bool is_complete(const struct api_hosts *hosts)
{
    for (size_t i = 0; i < hosts->count && hosts->follows; i++)
        if (has_entries(&hosts->asked[i]) ||
            (hosts->asked[i].answer != NULL && hosts->asked[i].from[0] == '\0'))
            return true;
    if (hosts->output && hosts->follows && hosts->count == 0)
        return false;
    return hosts->pending == 0 && hosts->due_ms == UINT64_MAX;
}

static void read_answer(struct asked_host *asked, const Fleet__HostReply *reply)
{
    json_error_t error = {0};

    if (reply->json.len > UNIT_ANSWER_MAX) {
        asked->error =
            xasprintf("its response has %zu bytes, the limit is %u", reply->json.len, UNIT_ANSWER_MAX);
        return;
    }
    asked->answer = json_loadb((const char *)reply->json.data, reply->json.len, 0, &error);
    if (json_is_object(asked->answer))
        return;
    json_decref(asked->answer);
    asked->answer = NULL;
    asked->error = xasprintf("its response is invalid: %s", error.text[0] != '\0' ? error.text : "no object");
}

static void on_reply(const Fleet__HostReply *reply, const char *why, void *data)
{
    struct asked_host *asked = data;
    struct api_hosts *hosts = asked->hosts;

    asked->ask = NULL;
    hosts->pending--;
    if (reply != NULL)
        read_answer(asked, reply);
    else
        asked->error = xstrdup(why);
    /* A client that follows a journal learns at once that a host is gone, and asks again. */
    if (!hosts->asking && (is_complete(hosts) || (hosts->follows && asked->error != NULL)))
        hosts_answer(hosts);
}

/* Adds the runs that were on the host. */
static void add_runs(struct asked_host *asked, Fleet__HostRequest *question)
{
    free(asked->invocations);
    asked->invocations = xcalloc(asked->hosts->run_count, sizeof *asked->invocations);
    asked->search = asked->hosts->search;
    asked->search.invocations = asked->invocations;
    asked->search.n_invocations = run_journals_take(asked->hosts, asked->machine_id, asked->invocations);
    question->search = &asked->search;
    if (asked->present == 0)
        question->question = FLEET__HOST_QUESTION__HOST_QUESTION_RUNS;
}

/* Limits what a client that follows units gets from a machine for which it has no cursor: not the old entries
 * there, but all since it began. */
static void begin_at_new_host(struct asked_host *asked, Fleet__HostRequest *question)
{
    const struct api_hosts *hosts = asked->hosts;
    const struct registry_machine *machine =
        registry_machine(api_registry(hosts->request), asked->machine_id);

    if (hosts->follow_since_usec == 0 || machine == NULL || machine->level < FEATURE_LEVEL_SEARCH) {
        if ((hosts->cursors.count > 0 || hosts->follow_since_usec > 0) && question->lines > NEW_LINES)
            question->lines = NEW_LINES;
        return;
    }
    if (question->search != &asked->search)
        asked->search = hosts->search;
    if (asked->search.since_usec < hosts->follow_since_usec)
        asked->search.since_usec = hosts->follow_since_usec;
    asked->search.oldest_first = true;
    question->search = &asked->search;
}

static void ask_host(struct asked_host *asked)
{
    const struct api_hosts *hosts = asked->hosts;
    Fleet__HostRequest question = hosts->question;
    struct err err = {0};
    int r;

    free(asked->error);
    asked->error = api_machine_silence(hosts->request, asked->machine_id);
    if (asked->error != NULL)
        return;
    question.unit = asked->units[0];
    if (hosts->output) {
        /* For the host, one instance stands for all of its template: the limit does not affect an array. */
        question.units = asked->units;
        question.n_units = asked->unit_count < API_UNITS_ASKED_MAX ? asked->unit_count : API_UNITS_ASKED_MAX;
    } else if (hosts->several) {
        question.units = asked->units;
        question.n_units = asked->present > 0 ? asked->present : asked->unit_count;
    }
    if (asked->present < asked->unit_count)
        add_runs(asked, &question);
    if (asked->from[0] == '\0')
        begin_at_new_host(asked, &question);
    question.cursor = (char *)asked->from;
    question.max_bytes = hosts->max_bytes;
    r = api_ask(hosts->request, asked->machine_id, &question, ASK_MS + question.wait_ms, on_reply, asked,
                &asked->ask, &err);
    asked->is_over_budget = r == -EAGAIN;
    if (r < 0)
        asked->error = xstrdup(err_text(&err, r));
}

/* Limits how long a client that follows a unit waits for the name of a host that cannot be asked. The host
 * has this time to come back, and is asked then. */
static void set_due(struct api_hosts *hosts, bool silent)
{
    const struct api *api = hosts->request->api;
    const uint64_t wait_ms = hosts->question.wait_ms;

    if (hosts->output && hosts->follows && hosts->count == 0) /* Until a host has the unit. */
        hosts->due_ms = hosts->due_ms == UINT64_MAX ? api_now_ms(api) + wait_ms : hosts->due_ms;
    else if (!silent || !hosts->follows || hosts->cursors.count == 0)
        hosts->due_ms = UINT64_MAX;
    else if (hosts->due_ms == UINT64_MAX)
        hosts->due_ms = api_now_ms(api) + (wait_ms < SILENT_MS ? wait_ms : SILENT_MS);
}

/* Asks each host that was not asked yet, or could not be. Answers the request if it is complete. */
static void ask_hosts(struct api_hosts *hosts)
{
    bool silent = false;

    hosts->asking = true;
    for (size_t i = 0; i < hosts->count; i++) {
        struct asked_host *asked = &hosts->asked[i];

        if (asked->ask != NULL || asked->answer != NULL)
            continue;
        ask_host(asked);
        hosts->pending += asked->ask != NULL;
        silent = silent || asked->ask == NULL;
    }
    hosts->asking = false;
    set_due(hosts, silent);
    if (is_complete(hosts))
        hosts_answer(hosts);
}

void api_hosts_ask(struct api_hosts *hosts)
{
    size_t share;

    for (size_t i = 0; i < hosts->units.count; i++)
        add_hosts(hosts, hosts->units.items[i]);
    add_past_hosts(hosts);
    if (hosts->request->stale) { /* Without sessions no host can be asked: answer with the last reports. */
        hosts_answer(hosts);
        return;
    }
    share = hosts->count > 0 ? API_HOSTS_ASKED_BYTES_MAX / hosts->count : 0;
    hosts->max_bytes = share < UNIT_ANSWER_MAX ? (uint32_t)share : UNIT_ANSWER_MAX;

    _Static_assert(API_HOSTS_ASKED_BYTES_MAX / API_HOSTS_ASKED_MAX >= ANSWER_BYTES, "room for an answer");
    ask_hosts(hosts);
}

void api_hosts_ask_finally(struct api_hosts *hosts)
{
    forget_questions(hosts);
    hosts->question.wait_ms = hosts->begin_ms = 0;
    hosts->due_ms = UINT64_MAX;
    api_hosts_ask(hosts);
}

static void hosts_answer(struct api_hosts *hosts)
{
    struct api_request *request = hosts->request;
    json_t *json;

    if (!hosts->several && registry_unit(api_registry(request), request->name) == NULL) {
        api_answer_error(request, 404, "unit does not exist"); /* The unit was destroyed meanwhile. */
        return;
    }
    /* The hosts' new cursors may have passed the first entries of a new unit. The client asks again. */
    if (followed_units_has_new(&hosts->followed, api_registry(request), &hosts->units, ""))
        for (size_t i = 0; i < hosts->count; i++)
            json_decref(TAKE_PTR(hosts->asked[i].answer));
    json = hosts->answer_json(hosts);
    if (http_json_size(json) > ANSWER_MAX) { /* A printed number may be longer than in the host's answer. */
        json_decref(json);
        api_answer_error(request, 413,
                         "the responses of the machines are too large together: query one machineID");
        return;
    }
    api_answer_json(request, json);
}

bool api_hosts_asks_about(const struct asked_host *asked, const char *unit)
{
    for (size_t i = 0; i < asked->unit_count; i++)
        if (streq(asked->units[i], unit))
            return true;
    return false;
}

/* Whether another machine has the unit now, or should be asked now. */
static bool has_new_host(const struct api_hosts *hosts, const struct registry_unit *unit)
{
    size_t count;
    const struct registry_machine *const *machines = registry_machines(api_registry(hosts->request), &count);

    for (size_t i = 0; i < count && hosts->left_out == 0; i++) {
        const struct asked_host *asked = api_hosts_find(hosts, machines[i]->id);

        if ((asked == NULL || !api_hosts_asks_about(asked, unit->name)) &&
            should_ask(hosts, unit, machines[i]->id))
            return true;
    }
    return false;
}

/* Whether the client must ask again because 'unit' ("": any) has changed. */
static bool must_ask_again(const struct api_hosts *hosts, const char *unit)
{
    for (size_t i = 0; i < hosts->units.count; i++) {
        const struct registry_unit *found;

        if (unit[0] != '\0' && !streq(unit, hosts->units.items[i]))
            continue;
        found = registry_unit(api_registry(hosts->request), hosts->units.items[i]);
        if (found == NULL ? !hosts->several : has_new_host(hosts, found))
            return true;
    }
    return followed_units_has_new(&hosts->followed, api_registry(hosts->request), &hosts->units, unit);
}

void api_hosts_check(struct api *api, const char *unit)
{
    struct api_request *request, *next;

    DL_FOREACH_SAFE (api->lists[API_FOLLOWERS], request, next) {
        struct api_hosts *hosts = request->work;

        if (hosts->begin_ms != 0)
            continue;
        if (hosts->output && hosts->count == 0)
            api_hosts_ask(hosts); /* A host may have a unit now. */
        else if (must_ask_again(hosts, unit))
            hosts_answer(hosts);
        else if (hosts->due_ms != UINT64_MAX) /* The change may be that a host is back. */
            ask_hosts(hosts);
    }
}

void api_hosts_ask_later(struct api_hosts *hosts, uint64_t delay_ms)
{
    hosts->begin_ms = hosts->due_ms = api_now_ms(hosts->request->api) + delay_ms;
}

static uint64_t due_ms(const struct api_request *request)
{
    return ((const struct api_hosts *)request->work)->due_ms;
}

/* Ends the wait for a host that cannot be asked, or the delay of api_hosts_ask_later(). */
static void on_due(struct api_request *request)
{
    struct api_hosts *hosts = request->work;

    if (hosts->begin_ms == 0) {
        hosts_answer(hosts);
        return;
    }
    hosts->begin_ms = 0;
    hosts->due_ms = UINT64_MAX;
    api_hosts_ask(hosts);
}

struct api_hosts *api_hosts_new(struct api_request *request, Fleet__HostQuestion question,
                                json_t *(*answer_json)(const struct api_hosts *hosts))
{
    struct api_hosts *hosts = api_work_new(request, sizeof *hosts, hosts_free);

    hosts->request = request;
    hosts->asked_wall_ms = api_wall_ms(request->api);
    fleet__host_request__init(&hosts->question);
    fleet__journal_search__init(&hosts->search);
    hosts->question.question = question;
    hosts->answer_json = answer_json;
    hosts->due_ms = UINT64_MAX;
    return hosts;
}

void api_hosts_follow(struct api_hosts *hosts, uint64_t wait_ms)
{
    hosts->question.wait_ms = api_time_left_ms(hosts->request, wait_ms);
    if (hosts->question.wait_ms == 0)
        return;
    hosts->follows = true;
    api_request_enlist(hosts->request, API_FOLLOWERS, due_ms, on_due);
}
