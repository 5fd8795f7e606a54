/* SPDX-License-Identifier: Apache-2.0 */
/* GET /survival/ID: whether an application survives the loss of any one machine.
 *
 * Like POST /plan, a request makes one plan in each turn of the loop. It tries only the losses that can
 * matter: those of the site's machines, and of the voters. It asks no machine. */
#include <config.h>

#include <errno.h>

#include "base/alloc.h"
#include "fleetd/api/plan/report.h"
#include "fleetd/api/releases/scope.h"
#include "fleetd/api/routes.h"
#include "fleetd/http/json.h"
#include "fleetd/scheduler/scenarios/survival.h"

#define TIME_MS    1000u
#define RETRY_MS   100u /* While the scheduler cannot tell. */
#define LISTED_MAX 20u

struct candidate {
    char id[MACHINE_ID_SIZE];
    char *hostname;
};

struct api_survival {
    struct site_parts site;
    struct survival survival;
    struct plan_voters voters;
    struct candidate *candidates; /* By name. */
    size_t count, tried;
    bool has_one_machine;
    uint64_t end_ms, due_ms;
};

static void api_survival_free(void *data)
{
    struct api_survival *work = data;

    for (size_t i = 0; i < work->count; i++)
        free(work->candidates[i].hostname);
    free(work->candidates);
    survival_done(&work->survival);
    site_parts_done(&work->site);
    free(work);
}

static uint64_t due_ms(const struct api_request *request)
{
    const struct api_survival *work = request->work;

    return work->due_ms;
}

static json_t *losses_json(const struct survival *survival)
{
    json_t *list = json_array();

    for (size_t i = 0; i < survival->loss_count && i < LISTED_MAX; i++) {
        const struct fatal_loss *loss = &survival->losses[i];

        json_array_append_new(
            list, json_pack("{s:s, s:o, s:o, s:s, s:o}", "machineID", loss->machine_id, "name",
                            http_json_text(loss->hostname), "unit", http_json_text(loss->unit), "cause",
                            survival_cause_to_string(loss->cause), "reason", http_json_text(loss->reason)));
    }
    return list;
}

static int finish(struct api_request *request, const struct survival *survival)
{
    _cleanup_(freep) char *summary = survival_summary(survival);
    json_t *json =
        json_pack("{s:s, s:o, s:o}", "verdict", survival_verdict_to_string(survival_verdict(survival)),
                  "summary", http_json_text(summary), "losses", losses_json(survival));

    if (survival->failover != NULL)
        plan_report_set_loss(json, survival->loss_ms);
    return api_answer_json(request, json);
}

/* Returns false if the scheduler cannot tell yet. */
static bool try_next(const struct api_request *request, struct api_survival *work)
{
    const struct candidate *candidate = &work->candidates[work->tried];
    _cleanup_(scenario_outcome_freep) struct scenario_outcome *outcome = NULL;
    struct scenario scenario = {0};

    name_set_add(&scenario.lost, candidate->id);
    outcome = plan_try_scenario(request, &work->voters, &scenario);
    if (outcome != NULL) {
        survival_add_trial(&work->survival,
                           &(struct survival_trial){
                               .machine_id = candidate->id,
                               .hostname = candidate->hostname,
                               .outcome = outcome,
                               .keeps_majority = plan_voters_keep_majority(&work->voters, &scenario.lost),
                               .is_only_host = work->has_one_machine,
                           });
        work->tried++;
    }
    name_set_done(&scenario.lost);
    return outcome != NULL;
}

static int step(struct api_request *request, struct err *err)
{
    struct api_survival *work = request->work;
    const bool has_planned = work->tried == work->count || try_next(request, work);
    const uint64_t now_ms = api_now_ms(request->api);

    if (work->tried == work->count)
        return finish(request, &work->survival);
    if (now_ms < work->end_ms) {
        work->due_ms = now_ms + (has_planned ? 0 : RETRY_MS);
        return api_request_sleep(request, API_PLANS, due_ms, step);
    }
    free(TAKE_PTR(work->survival.doubt)); /* A new leader does not know yet where the units run. */
    survival_doubt(&work->survival,
                   xstrdup("the leader has not tried each loss in time (fleetctl plan --lose-any)"));
    return finish(request, &work->survival);
}

static int compare_candidates(const void *a, const void *b)
{
    const struct candidate *x = a, *y = b;

    return strverscmp(x->hostname, y->hostname) ?: strcmp(x->id, y->id);
}

static void find_candidates(const struct api_request *request, struct api_survival *work)
{
    struct name_set *ids = &work->site.machines;
    size_t count, registered = 0;
    const struct registry_machine *const *machines = registry_machines(api_registry(request), &count);

    for (size_t i = 0; i < count; i++) {
        registered += machines[i]->registered;
        work->survival.host_count +=
            machines[i]->registered &&
            scheduler_machine_state(api_scheduler(request), machines[i]->id) != MACHINE_LOST;
    }
    work->has_one_machine = registered == 1;
    for (size_t i = 0; i < work->voters.count; i++)
        if (work->voters.items[i].is_up)
            name_set_add(ids, work->voters.items[i].machine_id);
    work->candidates = xcalloc(name_set_count(ids), sizeof *work->candidates);
    NAME_SET_FOREACH (id, ids) {
        const struct registry_machine *machine = registry_machine(api_registry(request), id->name);
        struct candidate *candidate = &work->candidates[work->count];

        if (machine == NULL || scheduler_machine_state(api_scheduler(request), id->name) == MACHINE_LOST)
            continue;
        snprintf(candidate->id, sizeof candidate->id, "%s", id->name);
        candidate->hostname = xstrdup(machine->hostname);
        work->count++;
    }
    qsort(work->candidates, work->count, sizeof *work->candidates, compare_candidates);
}

/* A unit without a short title has its whole name, which api_screen_for_releaser() hides. */
static void drop_hidden_titles(const struct api_request *request, struct site_parts *site)
{
    const struct registry_unit *unit;

    REGISTRY_FOREACH (unit, api_registry(request), INDEX_SET, request->name)
        if (!api_sees(request, unit->name))
            name_set_remove(&site->own, unit->name);
}

int api_survival_get(struct api_request *request, struct err *err)
{
    struct api_survival *work;

    if (!api_sees_application(request, request->name))
        return err_set(err, -ENOENT, "no application has this ID");
    work = api_work_new(request, sizeof *work, api_survival_free);
    work->end_ms = api_now_ms(request->api) + api_time_left_ms(request, TIME_MS);
    site_parts_init(&work->site, api_registry(request), api_scheduler(request), request->name);
    drop_hidden_titles(request, &work->site);
    survival_init(&work->survival, &work->site);
    work->survival.omits_details = api_is_releaser(request);
    plan_voters_read(request, &work->voters);
    if (survival_verdict(&work->survival) != SURVIVAL_IDLE)
        find_candidates(request, work);
    return step(request, err);
}
