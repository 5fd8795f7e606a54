/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/scenarios/survival.h"

#include "base/alloc.h"
#include "base/times.h"
#include "base/utf8.h"
#include "raftstore/registry/move/moves.h"

#define REASON_MAX    400u /* Bytes. */
#define EXPLAINED_MAX 3u   /* Losses whose reason is in the summary. */
#define NAMED_MAX     20u  /* Losses whose host is. */

const char *survival_verdict_to_string(enum survival_verdict verdict)
{
    static const char *const words[] = {[SURVIVAL_SURVIVES] = "survives",
                                        [SURVIVAL_FAILS] = "fails",
                                        [SURVIVAL_UNKNOWN] = "unknown",
                                        [SURVIVAL_IDLE] = "idle"};

    return words[verdict];
}

const char *survival_cause_to_string(enum survival_cause cause)
{
    static const char *const words[SURVIVAL_CAUSE_COUNT] = {
        [SURVIVAL_ONLY_HOST] = "only-host", [SURVIVAL_NO_MIRROR] = "no-mirror",
        [SURVIVAL_MIRROR] = "mirror",       [SURVIVAL_MAJORITY] = "majority",
        [SURVIVAL_BRAKE] = "brake",         [SURVIVAL_ONLY_COPY] = "only-copy",
        [SURVIVAL_ROOM] = "room",           [SURVIVAL_RULES] = "rules",
        [SURVIVAL_LEASE] = "lease",         [SURVIVAL_MISSING] = "missing",
    };

    return words[cause];
}

void survival_doubt(struct survival *survival, char *why)
{
    if (survival->doubt == NULL)
        survival->doubt = why;
    else
        free(why);
}

/* 'rest' follows the unit's title. */
static char *about(const struct site_parts *site, const char *unit, const char *rest)
{
    _cleanup_(freep) char *title = site_parts_title(site, unit);

    return xasprintf("%s %s", title, rest);
}

void survival_init(struct survival *survival, const struct site_parts *site)
{
    *survival = (struct survival){.site = site};
    NAME_MAP_FOREACH (struct site_service, service, &site->services)
        if (service->machine_count == 0)
            survival_doubt(survival, about(site, name_map_name(service), "has no active instance now"));
}

void survival_done(struct survival *survival)
{
    for (size_t i = 0; i < survival->loss_count; i++) {
        free(survival->losses[i].hostname);
        free(survival->losses[i].unit);
        free(survival->losses[i].reason);
    }
    free(survival->losses);
    free(survival->doubt);
    free(survival->failover);
}

/* ---- one loss ---- */

/* What keeps a service from running after a loss. All is borrowed. */
struct hindrance {
    enum survival_cause cause; /* SURVIVAL_CAUSE_COUNT: nothing does. */
    const char *unit;
    const char *detail; /* May be NULL. */
};

static void note(struct hindrance *first, enum survival_cause cause, const char *unit, const char *detail)
{
    if (cause < first->cause)
        *first = (struct hindrance){cause, unit, detail};
}

static enum survival_cause cause_of(enum obstacle obstacle)
{
    switch (obstacle) {
    case OBSTACLE_ROOM: return SURVIVAL_ROOM;
    case OBSTACLE_LEASE: return SURVIVAL_LEASE;
    case OBSTACLE_MISSING: return SURVIVAL_MISSING;
    default: return SURVIVAL_RULES;
    }
}

static void note_failover(struct survival *survival, const struct prospect *prospect)
{
    if (survival->failover != NULL && prospect->loss_ms <= survival->loss_ms)
        return;
    free(survival->failover);
    survival->failover = xstrdup(prospect->data_unit);
    survival->loss_ms = prospect->loss_ms;
}

/* Another replica that serves stands in for a lost one, but not for its data. */
static void judge_prospect(struct survival *survival, const struct survival_trial *trial,
                           const struct prospect *prospect, struct hindrance *first)
{
    const struct site_instance *instance = name_map_get(&survival->site->instances, prospect->unit);

    if (instance == NULL || prospect->kind == PROSPECT_REPLICATED ||
        (instance->service->machine_count > (instance->serves ? 1u : 0u) && prospect->data_unit == NULL))
        return;
    if (prospect->kind == PROSPECT_UNPLACED && prospect->data_unit != NULL)
        note(first, prospect->no_failover != NULL ? SURVIVAL_MIRROR : SURVIVAL_NO_MIRROR, prospect->data_unit,
             prospect->no_failover);
    else if (!trial->keeps_majority)
        note(first, SURVIVAL_MAJORITY, prospect->unit, "cannot move");
    else if (trial->outcome->brakes)
        note(first, SURVIVAL_BRAKE, prospect->unit, NULL);
    else if (prospect->kind == PROSPECT_UNPLACED)
        note(first, cause_of(prospect->obstacle), prospect->unit, prospect->reason);
    else if (prospect->kind == PROSPECT_UNKNOWN)
        survival_doubt(survival, about(survival->site, prospect->unit, "has another scheduler"));
    else if (prospect->needs_mirror)
        note_failover(survival, prospect);
}

static struct hindrance find_hindrance(struct survival *survival, const struct survival_trial *trial)
{
    const struct scenario_outcome *outcome = trial->outcome;
    struct hindrance first = {.cause = SURVIVAL_CAUSE_COUNT};

    if (trial->is_only_host)
        note(&first, SURVIVAL_ONLY_HOST, "", NULL);
    for (size_t i = 0; i < outcome->prospect_count; i++)
        judge_prospect(survival, trial, &outcome->prospects[i], &first);
    for (size_t i = 0; i < outcome->outage_count; i++) {
        const struct site_instance *instance =
            name_map_get(&survival->site->instances, outcome->outages[i].unit);

        if (instance != NULL && instance->service->is_global)
            note(&first, SURVIVAL_ONLY_COPY, outcome->outages[i].unit, NULL);
    }
    NAME_MAP_FOREACH (struct site_service, service, &survival->site->services)
        if (service->has_lease && !trial->keeps_majority)
            note(&first, SURVIVAL_MAJORITY, name_map_name(service), "stops");
    /* This holds for each site, so it must not hide what is wrong with this one. */
    if (first.cause == SURVIVAL_CAUSE_COUNT && survival->doubt == NULL && !trial->keeps_majority)
        note(&first, SURVIVAL_MAJORITY, "", NULL);
    return first;
}

static char *describe(const struct survival *survival, const struct hindrance *hindrance)
{
    _cleanup_(freep) char *title = site_parts_title(survival->site, hindrance->unit);

    switch (hindrance->cause) {
    case SURVIVAL_ONLY_HOST: return xstrdup("it is the only host");
    case SURVIVAL_NO_MIRROR: return xasprintf("%s has no mirror", title);
    case SURVIVAL_MIRROR:
        if (survival->omits_details)
            return xasprintf("%s does not fail over", title);
        return xasprintf("%s does not fail over, because %s", title, hindrance->detail);
    case SURVIVAL_MAJORITY:
        if (hindrance->detail == NULL)
            return xstrdup("the other hosts are no majority");
        return xasprintf("the other hosts are no majority, so %s %s", title, hindrance->detail);
    case SURVIVAL_BRAKE: return xasprintf("the mass-failure brake keeps %s from moving", title);
    case SURVIVAL_ONLY_COPY: return xasprintf("%s runs only there", title);
    case SURVIVAL_ROOM: return xasprintf("no other host has the capacity for %s", title);
    default:
        if (survival->omits_details)
            return xasprintf("%s gets no other host", title);
        return xasprintf("%s gets no other host (%s)", title, hindrance->detail);
    }
}

void survival_add_trial(struct survival *survival, const struct survival_trial *trial)
{
    const struct hindrance hindrance = find_hindrance(survival, trial);
    _cleanup_(freep) char *reason = NULL;
    struct fatal_loss *loss;

    if (hindrance.cause == SURVIVAL_CAUSE_COUNT)
        return;
    reason = describe(survival, &hindrance);
    GROW(survival->losses, survival->loss_capacity, survival->loss_count + 1);
    loss = &survival->losses[survival->loss_count++];
    *loss = (struct fatal_loss){.hostname = xstrdup(trial->hostname),
                                .cause = hindrance.cause,
                                .unit = xstrdup(hindrance.unit),
                                .reason = utf8_plain(reason, REASON_MAX)};
    snprintf(loss->machine_id, sizeof loss->machine_id, "%s", trial->machine_id);
}

/* ---- all losses ---- */

enum survival_verdict survival_verdict(const struct survival *survival)
{
    if (name_map_count(&survival->site->services) == 0)
        return SURVIVAL_IDLE;
    if (survival->loss_count > 0)
        return SURVIVAL_FAILS;
    return survival->doubt != NULL ? SURVIVAL_UNKNOWN : SURVIVAL_SURVIVES;
}

static void add_losses(const struct survival *survival, struct strbuf *text)
{
    for (size_t i = 0; i < survival->loss_count && i < EXPLAINED_MAX; i++)
        strbuf_addf(text, "%s of %s: %s", i == 0 ? " does not survive the loss" : "; nor",
                    survival->losses[i].hostname, survival->losses[i].reason);
    for (size_t i = EXPLAINED_MAX; i < survival->loss_count && i < NAMED_MAX; i++)
        strbuf_addf(text, "%s %s", i == EXPLAINED_MAX ? "; nor of" : ",", survival->losses[i].hostname);
    if (survival->loss_count > NAMED_MAX)
        strbuf_addf(text, " and %zu more", survival->loss_count - NAMED_MAX);
    if (survival->loss_count > EXPLAINED_MAX)
        strbuf_add(text, " (fleetctl plan --lose-any)");
    if (survival->doubt == NULL && survival->host_count > survival->loss_count)
        strbuf_add(text, "; it survives the loss of any other host");
}

static void add_failover(const struct survival *survival, struct strbuf *text)
{
    _cleanup_(freep) char *title = site_parts_title(survival->site, survival->failover), *time = NULL;

    if (survival->loss_ms == MOVE_LOSS_UNKNOWN) {
        strbuf_addf(text, "; a failover of %s loses its latest writes", title);
        return;
    }
    time = duration_format((survival->loss_ms + 999) / 1000 * 1000);
    strbuf_addf(text, "; a failover of %s loses up to %s of writes", title, time);
}

char *survival_summary(const struct survival *survival)
{
    struct strbuf text = {0};

    strbuf_add(&text, survival->site->subject);
    switch (survival_verdict(survival)) {
    case SURVIVAL_IDLE: strbuf_add(&text, " has no started service"); break;
    case SURVIVAL_FAILS: add_losses(survival, &text); break;
    case SURVIVAL_UNKNOWN:
        strbuf_addf(&text, " may not survive the loss of a host: %s", survival->doubt);
        break;
    case SURVIVAL_SURVIVES:
        strbuf_add(&text, " survives the loss of any one host");
        if (survival->failover != NULL)
            add_failover(survival, &text);
        break;
    }
    return strbuf_take(&text);
}
