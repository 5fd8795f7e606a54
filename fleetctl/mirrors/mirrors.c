/* SPDX-License-Identifier: Apache-2.0 */
/* list-mirrors, and the texts that other commands share with it. */
#include <config.h>

#include "fleetctl/mirrors/mirrors.h"

#include "base/alloc.h"
#include "base/times.h"
#include "base/utf8.h"
#include "fleetctl/applications/arguments.h"
#include "fleetctl/changes/cluster_units.h"
#include "fleetctl/output/listing.h"
#include "fleetctl/verbs.h"

/* "" if the member is null. */
static char *seconds_text(const json_t *mirror, const char *key)
{
    return json_is_integer(json_object_get(mirror, key))
               ? duration_format((uint64_t)ctl_api_number(mirror, key) * 1000)
               : xstrdup("");
}

static bool is_replicated(const json_t *mirror)
{
    return streq(ctl_api_text(mirror, "state"), "replicated");
}

/* Whether the other instances keep the data available without this one's home. */
static bool is_dispensable(const json_t *mirror)
{
    return streq(ctl_api_text(mirror, "failover"), "replicated");
}

bool mirror_may_have_copy(const json_t *mirror)
{
    return ctl_api_flag(mirror, "hasCopy") || ctl_api_flag(mirror, "copyUnknown");
}

char *mirror_text(const json_t *mirror)
{
    const char *host = ctl_api_text(mirror, "mirror"), *fault = ctl_api_text(mirror, "fault");
    _cleanup_(freep) char *age = seconds_text(mirror, "ageSeconds");
    struct strbuf text = {0};

    if (is_replicated(mirror))
        strbuf_add(&text, "replicated");
    else if (host[0] == '\0')
        strbuf_add(&text,
                   streq(ctl_api_text(mirror, "state"), "none") ? "no mirror" : "waiting for a new mirror");
    else if (age[0] != '\0')
        strbuf_addf(&text, "mirror on %s, %s old", host, age);
    else
        strbuf_addf(&text, "mirror on %s, %s", host,
                    mirror_may_have_copy(mirror) ? "of unknown age" : "no copy yet");
    if (fault[0] != '\0')
        strbuf_addf(&text, " (%s)", fault);
    utf8_make_plain(text.text);
    return strbuf_take(&text);
}

static char *cost_text(const json_t *mirror)
{
    const char *failover = ctl_api_text(mirror, "failover");
    _cleanup_(freep) char *loss = seconds_text(mirror, "lossSeconds");

    if (is_dispensable(mirror))
        return xstrdup("is covered by other instances");
    if (streq(failover, "automatic"))
        return xasprintf("fails over%s%s", loss[0] != '\0' ? ", and loses at most " : "", loss);
    return xstrdup(streq(failover, "manual") ? "waits for a person" : "waits for its home");
}

char *mirror_cost_text(const json_t *mirror)
{
    const char *reason =
        ctl_api_flag(mirror, "hasCopy") || is_replicated(mirror) ? ctl_api_text(mirror, "reason") : "";
    _cleanup_(freep) char *cost = cost_text(mirror);
    char *text = xasprintf("%s%s%s", cost, reason[0] != '\0' ? ": " : "", reason);

    utf8_make_plain(text);
    return text;
}

void mirrors_add_rows(struct ctl *ctl, struct strlist *rows)
{
    _cleanup_(json_decrefp) json_t *list = NULL;
    size_t without = 0, covered = 0;

    if (ctl->stale || ctl_read_all(ctl, "mirrors", "mirrors", false, &list, NULL) < 0)
        return;
    JSON_FOREACH (mirror, list) {
        without += streq(ctl_api_text(mirror, "state"), "none");
        covered += is_dispensable(mirror);
    }
    if (without > 0)
        strlist_take(rows, xasprintf("%zu unit%s no mirror (fleetctl list-mirrors)", without,
                                     without == 1 ? " has" : "s have"));
    if (covered > 0)
        strlist_take(rows, xasprintf("%zu replicated unit%s covered by other instances", covered,
                                     covered == 1 ? " is" : "s are"));
    JSON_FOREACH (mirror, list) {
        _cleanup_(freep) char *text = mirror_text(mirror), *cost = mirror_cost_text(mirror);

        if (!streq(ctl_api_text(mirror, "state"), "none") && !is_dispensable(mirror))
            strlist_take(rows, xasprintf("%s: %s; without %s it %s", ctl_api_text(mirror, "unit"), text,
                                         ctl_api_text(mirror, "home"), cost));
    }
}

json_t *mirror_read(struct ctl *ctl, const char *unit)
{
    _cleanup_(json_decrefp) json_t *reply = NULL;

    return ctl_api_query(ctl->api, "mirrors?unit=", unit, &reply, NULL) < 0
               ? NULL
               : json_incref(json_array_get(json_object_get(reply, "mirrors"), 0));
}

/* ---- list-mirrors ---- */

static char *cell_age(struct ctl *ctl, const json_t *entity)
{
    return seconds_text(entity, "ageSeconds");
}

static char *cell_cost(struct ctl *ctl, const json_t *entity)
{
    return cost_text(entity);
}

static char *cell_pause(struct ctl *ctl, const json_t *entity)
{
    const json_int_t pause_ms = ctl_api_number(entity, "pauseMs");

    return pause_ms > 0 ? duration_format((uint64_t)pause_ms) : xstrdup("");
}

static bool selects(const struct ctl *ctl, const struct strlist *args, const json_t *entity)
{
    const char *unit = ctl_api_text(entity, "unit");

    return cluster_units_matches(args, unit) || applications_have(ctl, unit);
}

static const struct listing_field fields[] = {
    {"unit", CELL_TEXT, .key = "unit"},
    {"home", CELL_TEXT, .key = "home"},
    {"mirror", CELL_TEXT, .key = "mirror"},
    {"state", CELL_TEXT, .key = "state"},
    {"age", .compute = cell_age},
    {"failover", .compute = cell_cost, .remark = "what the unit does if its home is lost now"},
    {"fault", CELL_TEXT, .key = "fault"},
    {"reason", CELL_TEXT, .key = "reason", .remark = "why the unit would wait"},
    {"pause", .compute = cell_pause, .remark = "of the last round that froze the unit"},
};

const struct listing mirrors_listing = {
    LISTING_FIELDS(fields),
    .default_fields = "unit,home,mirror,state,age,failover,fault",
    .resource = "mirrors",
    .key = "mirrors",
    .needs_leader = true,
    .subject = "the mirrors",
    .too_old = "the leader's fleetd is too old for mirrors; upgrade all hosts to 3.1.0 or newer",
    .selects = selects,
};
