/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/plan/plan.h"

#include "fleetctl/changes/apply_request.h"
#include "fleetctl/machine.h"
#include "fleetctl/output/listing.h"
#include "fleetctl/plan/print.h"
#include "fleetctl/sources.h"
#include "fleetctl/verbs.h"
#include "protocol/api_reasons.h"
#include "protocol/limits.h"

/* Returns an enum ctl_exit. The caller owns *ret. */
/* 'source' is that of the plan's units, or NULL. */
static int ask(struct ctl *ctl, struct apply_source *source, const json_t *body, json_t **ret)
{
    struct err err = {0};
    int r = ctl_api_call(ctl->api, "POST", "plan", body, API_PLAN_MS_MAX, ret, &err);

    if (r == 0 && !json_is_object(json_object_get(*ret, "counts")))
        r = err_set(&err, -EBADMSG, "fleetd's response to POST /fleet/v1/plan is not a plan");
    if (r == 0)
        return CTL_EXIT_DONE;
    if (source != NULL)
        apply_source_place_refusal(source, r, &err);
    ctl_fail(&err, r, "Error planning");
    return streq(ctl_api_reason(ctl->api), API_REASON_NOT_FOUND) ? CTL_EXIT_NO_UNIT : CTL_EXIT_FAILED;
}

/* The leader's plan leaves sticky units where they are. The keys of 'movable' go with their state. */
static void omit_movable(json_t *plan, const char *name, const json_t *movable)
{
    json_t *list = json_object_get(plan, name),
           *count = json_object_get(json_object_get(plan, "counts"), name);

    for (size_t i = json_array_size(list); i-- > 0;)
        if (json_object_get(movable, ctl_api_text(json_array_get(list, i), "unit")) != NULL) {
            json_array_remove(list, i);
            json_integer_set(count, json_integer_value(count) - 1);
        }
}

int plan_try_drain(struct ctl *ctl, json_t *ids, const json_t *movable)
{
    _cleanup_(json_decrefp) json_t *body = json_pack("{s:O}", "drain", ids), *plan = NULL;
    const int code = ask(ctl, NULL, body, &plan);

    if (code != CTL_EXIT_DONE)
        return code;
    omit_movable(plan, "unplaced", movable);
    omit_movable(plan, "replicated", movable);
    if (json_object_size(movable) == 0 || plan_count(plan, "moves") + plan_count(plan, "unplaced") +
                                                  plan_count(plan, "unknown") +
                                                  plan_count(plan, "replicated") >
                                              0)
        plan_print(ctl, plan, false);
    return plan_count(plan, "unplaced") == 0 || ctl->options.no_block ? CTL_EXIT_DONE : CTL_EXIT_FAILED;
}

/* Sets 'key' to the ids of the named machines. The leader resolves "KEY=VALUE". Returns an enum ctl_exit. */
static int add_machines(struct ctl *ctl, const struct strlist *values, json_t *body, const char *key)
{
    _cleanup_(strlist_done) struct strlist names = {0};
    json_t *list = json_array();

    json_object_set_new(body, key, list);
    for (size_t i = 0; i < values->count; i++) {
        const size_t before = names.count;

        if (strchr(values->items[i], '=') == NULL)
            strlist_add_split(&names, values->items[i], ',');
        else if (json_array_append_new(list, json_string(values->items[i])) == 0)
            continue;
        if (names.count == before)
            return ctl_usage("fleetctl plan: --%s: \"%s\" is neither a machine nor KEY=VALUE", key,
                             values->items[i]);
    }
    return names.count > 0 ? machine_read_ids(ctl, &names, list) : CTL_EXIT_DONE;
}

static int add_losses(const char *key, json_t *body)
{
    if (key == NULL)
        return CTL_EXIT_DONE;
    json_object_set_new(body, "loseAny", json_true());
    if (strchr(key, '=') == NULL && json_object_set_new(body, "loseAnyBy", json_string(key)) == 0)
        return CTL_EXIT_DONE;
    return ctl_usage("fleetctl plan: --lose-any: \"%s\" is not a metadata key (for one value, use --lose)",
                     key);
}

/* Adds the request that "apply" would send. */
static int add_files(struct ctl *ctl, const struct strlist *args, struct apply_request *request, json_t *body)
{
    struct err err = {0};
    json_int_t level = 0;
    const int code = apply_request_load(request, sources_open(ctl, args, SOURCE_COMPARE), args);
    int r;

    if (code != CTL_EXIT_DONE)
        return code;
    r = apply_request_read_level(ctl, &level, &err);
    if (r == 0)
        r = apply_request_compare(request, ctl, level, &err);
    if (r == 0 && !request->is_whole)
        r = err_set(&err, -E2BIG, "a plan takes at most %d unit files with a total of %d KB",
                    CHANGE_UNITS_MAX, CHANGE_BYTES_MAX / 1024);
    if (r < 0)
        return ctl_fail(&err, r, "Error planning");
    json_object_update(body, request->change.more);
    json_object_set_new(body, "units", apply_request_trial_units(request));
    return CTL_EXIT_DONE;
}

int verb_plan(struct ctl *ctl, const struct strlist *args)
{
    const struct plan_options *options = &ctl->options.plan;
    const char *apply_option = ctl_options_given(&ctl->options, OPTIONS_APPLY " as");
    _cleanup_(apply_request_done) struct apply_request request = {0};
    _cleanup_(json_decrefp) json_t *body = json_object(), *plan = NULL;
    int code = add_losses(options->lose_any, body);

    if (code == CTL_EXIT_DONE && args->count == 0 && apply_option != NULL)
        return ctl_usage("fleetctl plan: --%s needs files", apply_option);
    if (code == CTL_EXIT_DONE)
        code = add_machines(ctl, &options->lose, body, "lose");
    if (code == CTL_EXIT_DONE)
        code = add_machines(ctl, &options->drain, body, "drain");
    if (code == CTL_EXIT_DONE && args->count > 0)
        code = add_files(ctl, args, &request, body);
    if (code == CTL_EXIT_DONE)
        code = ask(ctl, request.source, body, &plan);
    if (code != CTL_EXIT_DONE)
        return code;
    apply_request_print_warnings(&request, json_object_get(plan, "units"));
    if (ctl->options.output != OUTPUT_TEXT)
        listing_print_json(ctl, plan);
    else
        plan_print(ctl, plan, true);
    return ctl_api_flag(plan, "ok") ? CTL_EXIT_DONE : CTL_EXIT_FAILED;
}
