/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/api/plan/question.h"

#include "base/alloc.h"
#include "fleetd/api/machines/machines.h"
#include "fleetd/http/json.h"
#include "protocol/limits.h"

#define SELECTORS_MAX 64u /* Each "KEY=VALUE" looks at all machines. */

int plan_question_read(struct plan_question *question, const Fleet__ApiRequest *message, struct err *err)
{
    int r = http_json_parse_object(message->body.data, message->body.len, &question->body, err);

    if (r < 0)
        return err_prefix(err, r, "unable to decode body");
    if (http_json_get(question->body, "units") == NULL)
        return 0;
    question->batch = NEW0(struct batch);
    r = batch_read(question->batch, message, err);
    for (size_t i = 0; r >= 0 && i < question->batch->count; i++)
        if (!question->batch->items[i].apply && !question->batch->items[i].destroy)
            r = err_set(err, -EINVAL, "unit %s: a plan needs \"apply\" or \"destroy\"",
                        question->batch->items[i].name);
    return r;
}

/* ---- machines ---- */

/* Returns "KEY=VALUE" for a registered machine that has the key, or NULL. The caller owns it. */
static char *label_of(const struct registry_machine *machine, const char *key)
{
    for (size_t i = 0; i < machine->label_count && machine->registered; i++)
        if (streq(machine->labels[i].key, key))
            return xasprintf("%s=%s", key, machine->labels[i].value);
    return NULL;
}

static int add_by_label(const struct registry *registry, const char *wanted, struct name_set *ids,
                        struct err *err)
{
    _cleanup_(freep) char *key = xstrndup(wanted, strcspn(wanted, "="));
    size_t count, found = 0;
    const struct registry_machine *const *machines = registry_machines(registry, &count);

    for (size_t i = 0; i < count; i++) {
        _cleanup_(freep) char *label = label_of(machines[i], key);

        if (label == NULL || !streq(label, wanted))
            continue;
        name_set_add(ids, machines[i]->id);
        found++;
    }
    return found > 0 ? 0 : err_set(err, -ENOENT, "no machine has the metadata %s", wanted);
}

static int add_by_id(const struct registry *registry, const char *id, struct name_set *ids, struct err *err)
{
    const int r = api_find_machine(registry, id, NULL, err);

    if (r >= 0)
        name_set_add(ids, id);
    return r;
}

static int read_machines(const struct registry *registry, const json_t *body, const char *key,
                         struct name_set *ids, struct err *err)
{
    const json_t *list;
    unsigned selectors = 0;
    int r = http_json_get_array(body, key, &list, err);

    if (r < 0)
        return err_prefix(err, r, "unable to decode body");
    if (json_array_size(list) > MACHINES_MAX)
        return err_set(err, -E2BIG, "%s has more than %u machines", key, MACHINES_MAX);
    for (size_t i = 0; i < json_array_size(list) && r >= 0; i++) {
        const char *word = json_string_value(json_array_get(list, i));

        if (word == NULL)
            r = err_set(err, -EINVAL, "unable to decode body: each machine must be a string");
        else if (strchr(word, '=') == NULL)
            r = add_by_id(registry, word, ids, err);
        else if (++selectors > SELECTORS_MAX)
            r = err_set(err, -E2BIG, "%s has more than %u entries with KEY=VALUE", key, SELECTORS_MAX);
        else
            r = add_by_label(registry, word, ids, err);
    }
    return r;
}

/* ---- losses ---- */

struct candidate {
    char *name;
    const char *id;
};

static int compare_candidates(const void *a, const void *b)
{
    const struct candidate *x = a, *y = b;
    const int order = strverscmp(x->name, y->name);

    return order != 0 ? order : strcmp(x->id, y->id);
}

/* Takes over the candidate's name. */
static void add_loss(struct plan_question *question, struct candidate candidate)
{
    const size_t count = question->loss_count;

    GROW(question->losses, question->loss_capacity, count + 1);
    if (question->by_key && count > 0 && streq(question->losses[count - 1].name, candidate.name))
        free(candidate.name);
    else
        question->losses[question->loss_count++] = (struct plan_loss){.name = candidate.name};
    strlist_add(&question->losses[question->loss_count - 1].machines, candidate.id);
}

/* Machines that are lost already, or in the scenario, are left out. */
static int find_losses(struct plan_question *question, const struct api_request *request, const char *key,
                       struct err *err)
{
    size_t count, found = 0, labeled = 0;
    const struct registry_machine *const *machines = registry_machines(api_registry(request), &count);
    _cleanup_(freep) struct candidate *candidates = xcalloc(count, sizeof *candidates);

    question->by_key = key[0] != '\0';
    for (size_t i = 0; i < count; i++) {
        const struct registry_machine *machine = machines[i];
        _cleanup_(freep) char *name = question->by_key ? label_of(machine, key) : xstrdup(machine->hostname);

        labeled += name != NULL;
        if (name != NULL && machine->registered && !name_set_has(&question->scenario.lost, machine->id) &&
            scheduler_machine_state(api_scheduler(request), machine->id) != MACHINE_LOST)
            candidates[found++] = (struct candidate){TAKE_PTR(name), machine->id};
    }
    qsort(candidates, found, sizeof *candidates, compare_candidates);
    for (size_t i = 0; i < found; i++)
        add_loss(question, candidates[i]);
    return labeled > 0 || !question->by_key
               ? 0
               : err_set(err, -ENOENT, "no machine has the metadata key %s", key);
}

static int read_losses(struct plan_question *question, const struct api_request *request, struct err *err)
{
    const char *key;
    bool any;
    int r = http_json_get_bool(question->body, "loseAny", &any, err);

    if (r >= 0)
        r = http_json_get_string(question->body, "loseAnyBy", &key, err);
    if (r < 0)
        return err_prefix(err, r, "unable to decode body");
    return any || key[0] != '\0' ? find_losses(question, request, key, err) : 0;
}

/* ---- units ---- */

static int check_units(struct plan_question *question, const struct api_request *request, struct err *err)
{
    struct batch *batch = question->batch;
    int r;

    batch->registry = api_registry(request);
    batch->scheduler = api_scheduler(request);
    batch->wall_ms = api_wall_ms(request->api);
    batch->dry_run = true;
    batch->force = true; /* "fleetctl apply" starts the replicas that are down, and then scales down. */
    r = batch_check(batch, err);
    if (r < 0)
        return r;
    changes_fill_forecast(&batch->changes, false, &question->units);
    question->scenario.units = &question->units;
    return 0;
}

int plan_question_resolve(struct plan_question *question, const struct api_request *request, struct err *err)
{
    int r = read_machines(api_registry(request), question->body, "lose", &question->scenario.lost, err);

    if (r >= 0)
        r = read_machines(api_registry(request), question->body, "drain", &question->scenario.drained, err);
    if (r >= 0)
        r = read_losses(question, request, err);
    return r >= 0 && question->batch != NULL ? check_units(question, request, err) : r;
}

void plan_question_done(struct plan_question *question)
{
    for (size_t i = 0; i < question->loss_count; i++) {
        free(question->losses[i].name);
        strlist_done(&question->losses[i].machines);
    }
    free(question->losses);
    name_set_done(&question->scenario.lost);
    name_set_done(&question->scenario.drained);
    forecast_done(&question->units);
    if (question->batch != NULL)
        batch_free(question->batch);
    json_decref(question->body);
}
