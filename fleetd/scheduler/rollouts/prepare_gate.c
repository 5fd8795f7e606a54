/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/rollouts/prepare_gate.h"

#include "base/alloc.h"
#include "fleetd/scheduler/prepare/requests.h"
#include "raftstore/registry/images/digests.h"

static const struct registry_unit *unit_of(const struct review *r, const struct rollout_instance *instance)
{
    return r->unit->requirements->global ? r->unit : registry_unit(r->scheduler->registry, instance->target);
}

static struct prepare_request *find_request(const struct review *r, const struct rollout_instance *instance)
{
    struct prepare_request *request =
        r->unit->requirements->global ? prepare_request_find(r->scheduler, r->unit->name, instance->target)
                                      : prepare_request_find(r->scheduler, instance->target, "");

    return request != NULL && request->since != 0 ? request : NULL;
}

static bool lists_equal(const struct strlist *a, const struct strlist *b)
{
    for (size_t i = 0; i < a->count && a->count == b->count; i++)
        if (!streq(a->items[i], b->items[i]))
            return false;
    return a->count == b->count;
}

bool rollout_selects_same_machines(const struct requirements *a, const struct requirements *b)
{
    if (a->has_machine_id != b->has_machine_id || a->metadata_count != b->metadata_count ||
        (a->has_machine_id && !streq(a->machine_id, b->machine_id)))
        return false;
    for (size_t i = 0; i < a->metadata_count; i++) {
        const struct requirements_metadata *x = &a->metadata[i], *y = &b->metadata[i];

        if (!streq(x->key, y->key) || !lists_equal(&x->values, &y->values) ||
            !lists_equal(&x->patterns, &y->patterns) || !lists_equal(&x->excluded, &y->excluded))
            return false;
    }
    return lists_equal(&a->machine_of, &b->machine_of) &&
           strlist_has_all(quadlet_devices(a->quadlet), quadlet_devices(b->quadlet));
}

static bool has_older_podman(const struct registry_machine *machine, const struct quadlet *quadlet)
{
    for (size_t i = 0; quadlet != NULL && machine != NULL && i < machine->label_count; i++)
        if (streq(machine->labels[i].key, QUADLET_MACHINE_KEY))
            return podman_is_older(machine->labels[i].value, quadlet->podman.version);
    return false;
}

/* The host on which the new revision will replace the instance's working copy; NULL: there is no such copy,
 * or the new revision may start on another host. That host then prepares it before the old copy stops. */
static const struct host *find_host(const struct review *r, const struct rollout_instance *instance)
{
    const struct registry_unit *unit = unit_of(r, instance);
    const bool global = unit->requirements->global;
    const struct host *host = host_find(r->scheduler->hosts, global ? instance->target : unit->target);
    /* A restart begins with a new generation, which the machine may not have reported yet. */
    const bool works = instance->state == INSTANCE_GOOD ||
                       (instance->state == INSTANCE_STARTING && r->rollout->restart > 0 &&
                        copy_serves(host_report(host, unit->name)));
    const struct requirements *next;

    if (!instance->outdated || !works || unit->desired == UNIT_STATE_INACTIVE || host == NULL ||
        host->state != MACHINE_READY || !host_is_assigned(host, unit->name, 0))
        return NULL;
    if (global)
        return host;
    next = registry_requirements(unit, r->rollout->content);
    if (has_older_podman(registry_machine(r->scheduler->registry, unit->target), next->quadlet))
        return NULL;
    return !r->view->policy.start_first && !registry_in_handover(unit) &&
                   rollout_selects_same_machines(unit->requirements, next)
               ? host
               : NULL;
}

static struct prepare_request *ask(const struct review *r, const struct rollout_instance *instance,
                                   const struct host *host)
{
    return prepare_request_make(r->scheduler, host, unit_of(r, instance), r->rollout->content->hash,
                                r->rollout->since);
}

static void set_why(struct review *r, struct rollout_instance *instance, char *why)
{
    strlist_take(&r->texts, why);
    instance->why = why;
}

bool rollout_await_preparation(struct review *r, struct rollout_step *step)
{
    const bool passes_over = rollout_passes_over_failures(&r->view->policy, r->rollout->back);
    const struct rollout_instance *waiting = NULL;
    size_t ready = 0;

    if (step->verdict != ROLLOUT_UPDATES || r->view->prepare_ms == 0)
        return false;
    for (size_t i = 0; i < step->update_count; i++) {
        struct rollout_instance *instance = &r->instances[step->update[i]];
        const struct host *host = find_host(r, instance);
        const struct prepare_request *request = host != NULL ? ask(r, instance, host) : NULL;
        const enum request_state state = request != NULL ? request->state : REQUEST_RUNNING;

        if (host == NULL || state == REQUEST_DONE || (state == REQUEST_FAILED && passes_over)) {
            step->update[ready++] = step->update[i];
        } else if (state == REQUEST_FAILED) {
            instance->outdated = false;
            instance->state = INSTANCE_FAILED;
            set_why(r, instance,
                    xasprintf("failed on %s (%s); the old revision keeps running",
                              scheduler_hostname(r->scheduler, host->id), request->text));
            return true;
        } else if (waiting == NULL) {
            set_why(r, instance, prepare_request_progress(r->scheduler, host->id, request));
            waiting = instance;
        }
    }
    step->update_count = ready;
    if (ready == 0 && waiting != NULL) {
        rollout_step_done(step);
        *step = (struct rollout_step){.verdict = ROLLOUT_WAITS,
                                      .reason = xasprintf("%s: %s", waiting->name, waiting->why)};
    }
    return false;
}

void rollout_pull_ahead(const struct review *r, const struct rollout_step *step, const char *job_machine_id,
                        struct effects *out)
{
    const struct registry_content *content = r->rollout->content;

    if (step->verdict != ROLLOUT_UPDATES || r->view->has_pulled_ahead)
        return;
    r->view->has_pulled_ahead = true;
    for (size_t i = 0; i < step->update_count; i++) {
        const struct registry_unit *unit = unit_of(r, &r->instances[step->update[i]]);
        const struct host *host = find_host(r, &r->instances[step->update[i]]);
        const struct requirements *next = registry_requirements(unit, content);
        const char *digest =
            host != NULL && quadlet_has_tag(next->quadlet) ? registry_digest_on(content, next, host->id) : "";
        _cleanup_(freep) char *repository = NULL;
        struct effect *effect;

        /* ExecPrepare= may log in to the registry. The job's machine most often has the image already. */
        if (digest[0] == '\0' || next->prepare.commands.count > 0 || streq(host->id, job_machine_id))
            continue;
        repository = quadlet_repository(next->quadlet->image);
        effect = effects_add(out, EFFECT_RESOLVE);
        memcpy(effect->machine_id, host->id, sizeof effect->machine_id);
        strlist_add(&effect->names, unit->name);
        strlist_add(&effect->names, content->hash);
        strlist_take(&effect->names, xasprintf("%s@%s", repository, digest));
    }
}

static bool has_prepared_instance(const struct review *r)
{
    for (size_t i = 0; i < r->count; i++) {
        const struct prepare_request *request = find_request(r, &r->instances[i]);

        if ((!r->instances[i].outdated && r->instances[i].state == INSTANCE_GOOD) ||
            (request != NULL && request->since == r->rollout->since && request->state == REQUEST_DONE))
            return true;
    }
    return false;
}

/* A paused rollout keeps what is prepared, but repeats nothing. */
static bool is_needed(const struct review *r, const struct rollout_instance *instance,
                      const struct prepare_request *request)
{
    const struct host *host = find_host(r, instance);

    return host != NULL && prepare_request_is_for(request, host, r->rollout->content->hash) &&
           (r->rollout->state == ROLLOUT_RUNNING ||
            (r->rollout->state == ROLLOUT_PAUSED && request->state != REQUEST_FAILED));
}

void rollout_review_requests(const struct review *r)
{
    const bool asks_all =
        r->view->prepare_ms != 0 && r->rollout->state == ROLLOUT_RUNNING && has_prepared_instance(r);

    for (size_t i = 0; i < r->count && (asks_all || name_map_count(scheduler_requests(r->scheduler)) > 0);
         i++) {
        const struct rollout_instance *instance = &r->instances[i];
        const struct host *host = asks_all ? find_host(r, instance) : NULL;
        struct prepare_request *request = find_request(r, instance);

        if (host != NULL)
            ask(r, instance, host);
        else if (request != NULL && !is_needed(r, instance, request))
            prepare_request_end(r->scheduler, request);
    }
}
