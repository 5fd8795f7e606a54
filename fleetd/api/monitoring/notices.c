/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/api/monitoring/notices.h"

#include <errno.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/utf8.h"
#include "fleetd/api/monitoring/logins.h"
#include "fleetd/api/routes.h"
#include "raftstore/registry/applications.h"
#include "raftstore/registry/feature_level.h"
#include "raftstore/registry/notices.h"
#include "raftstore/registry/route_claims.h"

#define TOPICS_LISTED_MAX 16u /* For one application. */

/* The notices and claims of a machine's units share one budget. A notice's first change in a minute is cheap,
 * so that a backup can report many units in a row. */
#define REPEAT_MS      60000u
#define COST_FIRST     1u
#define COST_REPEATED  10u
#define REFILL_MINUTES 10u

static const struct budget_rate rate = {.burst = 1200, .refill_ms = REFILL_MINUTES * 60000};

/* ---- reading ---- */

/* In the order of their weight. */
enum notice_state { NOTICE_GOOD, NOTICE_OVERDUE, NOTICE_WARNING, NOTICE_ERROR };

static enum notice_state state_of(const struct api_request *request, const struct registry_notice *notice)
{
    if (notice->severity != SEVERITY_INFO)
        return notice->severity == SEVERITY_ERROR ? NOTICE_ERROR : NOTICE_WARNING;
    return notice_is_overdue(notice, api_wall_ms(request->api)) ? NOTICE_OVERDUE : NOTICE_GOOD;
}

static bool is_listed(const struct api_request *request, const struct registry_notice *notice)
{
    return !notice_has_lapsed(api_registry(request), notice, api_wall_ms(request->api));
}

static json_t *common_json(const struct api_request *request, const struct registry_notice *notice,
                           uint64_t good_wall_ms)
{
    static const char *const words[] = {"good", "overdue", "warning", "error"};
    json_t *json = json_object();

    http_json_set_text(json, "name", notice->unit);
    http_json_set_text(json, "topic", notice->topic);
    http_json_set_text(json, "state", words[state_of(request, notice)]);
    http_json_set_text_or_empty(json, "text", notice->text);
    http_json_set_count(json, "lastGood", good_wall_ms);
    return json;
}

static json_t *notice_json(const struct api_request *request, const struct registry_notice *notice)
{
    json_t *json = common_json(request, notice, notice->good_wall_ms);

    http_json_set_count(json, "at", notice->wall_ms);
    http_json_set_count(json, "ttlMs", notice->ttl_ms);
    http_json_set_text_or_empty(json, "author", notice->author);
    http_json_set_text_or_empty(json, "machineID", notice->machine_id);
    return json;
}

int api_notices_get(struct api_request *request, struct err *err)
{
    const struct registry *registry = api_registry(request);
    _cleanup_(strlist_done) struct strlist units = {0};
    struct api_page page;

    if (api_request_page(request, &page, err) < 0)
        return -EINVAL;
    NAME_MAP_FOREACH (const struct unit_notices, notices, registry_notices(registry))
        strlist_add(&units, name_map_name(notices));
    strlist_sort(&units);
    for (size_t i = 0; i < units.count && !page.full; i++) {
        const struct unit_notices *notices = registry_notices_of(registry, units.items[i]);

        for (size_t j = 0; j < notices->count; j++) {
            _cleanup_(freep) char *key = xasprintf("%s %s", units.items[i], notices->items[j]->topic);

            if (is_listed(request, notices->items[j]) && api_page_wants(&page, key))
                api_page_add(&page, notice_json(request, notices->items[j]));
        }
    }
    return api_answer_json(request, api_page_end(&page, "notices"));
}

struct topic_summary {
    const struct registry_notice *shown; /* The newest one in the worst state. */
    uint64_t good_wall_ms;               /* The oldest. */
};

static void add_to_topic(const struct api_request *request, const struct registry_notice *notice,
                         struct topic_summary *topic)
{
    const struct registry_notice *shown = topic->shown;

    if (shown == NULL || notice->good_wall_ms < topic->good_wall_ms)
        topic->good_wall_ms = notice->good_wall_ms;
    if (shown == NULL || state_of(request, notice) > state_of(request, shown) ||
        (state_of(request, notice) == state_of(request, shown) && notice->wall_ms > shown->wall_ms))
        topic->shown = notice;
}

json_t *api_application_notices_json(const struct api_request *request, const char *id)
{
    const struct registry *registry = api_registry(request);
    _cleanup_(strlist_done) struct strlist units = {0};
    struct name_map topics = {0};
    json_t *json = json_array();

    if (name_map_count(registry_notices(registry)) > 0)
        registry_application_add_units(registry, id, &units);
    for (size_t i = 0; i < units.count; i++) {
        const struct unit_notices *notices = registry_notices_of(registry, units.items[i]);

        for (size_t j = 0; notices != NULL && j < notices->count; j++)
            if (is_listed(request, notices->items[j]))
                add_to_topic(request, notices->items[j],
                             NAME_MAP_ENSURE(&topics, notices->items[j]->topic, struct topic_summary));
    }
    NAME_MAP_FOREACH (const struct topic_summary, topic, &topics)
        if (json_array_size(json) < TOPICS_LISTED_MAX)
            json_array_append_new(json, common_json(request, topic->shown, topic->good_wall_ms));
    name_map_done(&topics, NULL);
    return json;
}

json_t *api_unit_notices_json(const struct api_request *request, const char *unit)
{
    const struct unit_notices *notices = registry_notices_of(api_registry(request), unit);
    json_t *json = json_array();

    for (size_t i = 0; notices != NULL && i < notices->count; i++)
        if (is_listed(request, notices->items[i]))
            json_array_append_new(json,
                                  common_json(request, notices->items[i], notices->items[i]->good_wall_ms));
    return json;
}

/* ---- changing ---- */

/* A machine's word binds only that machine. */
static int check_subject(const struct api_request *request, const char *name, struct err *err)
{
    const struct registry *registry = api_registry(request);
    const struct registry_unit *unit = registry_unit(registry, name);
    const struct registry_home *home = unit != NULL ? registry_home_of(registry, unit) : NULL;

    if (streq(name, request->caller.unit) || (home != NULL && streq(home->machine_id, request->via)))
        return 0;
    return err_set(err, -EACCES,
                   "unit %s may send notices only about itself, and about the sticky units of its machine",
                   request->caller.unit);
}

/* The unit that a proxy's warning is about, or NULL if the notice is of another kind. A proxy knows only the
 * service, so "web.service" also stands for web@.service. */
static const struct registry_unit *find_site(const struct api_request *request, const Fleet__Notice *notice)
{
    const struct registry *registry = api_registry(request);
    const struct registry_unit *author = registry_unit(registry, notice->author), *unit, *site = NULL;
    _cleanup_(freep) char *service = service_name_of(notice->unit);

    if (author == NULL || !route_table_is_loaded_by(author) || service == NULL ||
        streq(notice->unit, notice->author) || notice->severity != SEVERITY_WARNING || notice->removed ||
        registry_level(registry) < FEATURE_LEVEL_SERVING)
        return NULL;
    REGISTRY_FOREACH (unit, registry, INDEX_ANNOUNCING, service) {
        _cleanup_(freep) char *own = service_name_of(unit->name);

        if (unit->requirements->publish.count > 0 && streq(own ?: "", service) &&
            (site == NULL || strcmp(unit->name, site->name) < 0))
            site = unit;
    }
    return site != NULL ? registry_history_owner(registry, site) : NULL;
}

/* However many proxies repeat a warning, it is stored only often enough not to lapse. */
static int put_about_site(struct api_request *request, const struct registry_unit *site,
                          Fleet__Notice *notice, struct err *err)
{
    const struct registry_notice *old = registry_notice(api_registry(request), site->name, notice->topic);

    if (old != NULL && !streq(old->author, notice->author) &&
        !notice_is_from_proxy(api_registry(request), old))
        return err_set(err, -EACCES, "%s has another sender's notice on this topic: clear it first",
                       site->name);
    if (old != NULL && api_wall_ms(request->api) - old->wall_ms < NOTICE_PROXY_TTL_MS / 3)
        return api_answer_empty(request, 204);
    notice->unit = site->name;
    notice->ttl_ms = NOTICE_PROXY_TTL_MS;
    return registry_check_notice(api_registry(request), notice, err) ?: api_take_unit_change(request, false, err) ?: api_propose(request, &notice->base, api_answer_done);
}

int api_take_unit_change(const struct api_request *request, bool is_repeated, struct err *err)
{
    struct api *api = request->api;

    if (budget_take(NAME_MAP_ENSURE(&api->unit_changes, request->via, struct budget), rate,
                    is_repeated ? COST_REPEATED : COST_FIRST, api_now_ms(api)))
        return 0;
    return err_set(err, -EAGAIN,
                   "too many notices and claims: the units of a machine may change theirs %u times in a row, "
                   "and then %u "
                   "times a minute; retry later",
                   rate.burst / COST_REPEATED, rate.burst / COST_REPEATED / REFILL_MINUTES);
}

/* A notice with a text and without a time limit says nothing by its time. */
static bool changes_nothing(const struct registry_notice *old, const Fleet__Notice *notice)
{
    if (old == NULL || notice->removed)
        return old == NULL && notice->removed;
    return old->ttl_ms == 0 && notice->ttl_ms == 0 && old->text[0] != '\0' &&
           streq(old->text, notice->text) && old->severity == notice->severity &&
           streq(old->author, notice->author);
}

/* Events and alerts repeat the text. A login that crosses its limit must be found before the cut. */
static char *public_text(const char *text)
{
    _cleanup_(freep) char *plain = utf8_plain(text, (size_t)NOTICE_TEXT_MAX * 4),
                          *hidden = logins_hide(plain);

    return utf8_plain(hidden, NOTICE_TEXT_MAX);
}

int api_notice_put(struct api_request *request, const Fleet__ApiRequest *message, struct err *err)
{
    _cleanup_(http_json_decrefp) json_t *body = NULL;
    Fleet__Notice notice = FLEET__NOTICE__INIT;
    const bool is_unit = request->caller.unit[0] != '\0' && request->via != NULL;
    enum severity severity = SEVERITY_INFO;
    const char *unit, *text, *word, *author;
    bool clears;
    const struct http_json_member members[] = {
        {"unit", .text = &unit},     {"text", .text = &text},
        {"severity", .text = &word}, {"ttlMs", .count = &notice.ttl_ms},
        {"clear", .flag = &clears},  {"author", .text = &author},
    };
    const struct registry_notice *old;
    const struct registry_unit *site;
    _cleanup_(freep) char *plain = NULL;
    int r = api_read_body(message, members, ARRAY_SIZE(members), &body, err);

    if (r < 0)
        return r;
    if (api_earlier(request) != NULL)
        return api_answer_earlier(request, api_answer_done);
    if (word[0] != '\0' && !severity_from_string(word, &severity))
        return err_set(err, -EINVAL, "\"severity\" must be info, warning or error");
    if (unit[0] == '\0' && !is_unit)
        return err_set(err, -EINVAL, "a notice is about a unit: name one");
    notice.unit = unit[0] != '\0' ? (char *)unit : request->caller.unit;
    notice.topic = request->name;
    plain = public_text(text);
    notice.text = plain;
    notice.severity = severity;
    notice.removed = clears;
    notice.author = (char *)author;
    if (is_unit) {
        notice.author = request->caller.unit;
        notice.machine_id = request->via;
    }
    site = is_unit ? find_site(request, &notice) : NULL;
    if (site != NULL)
        return put_about_site(request, site, &notice, err);
    r = (is_unit ? check_subject(request, notice.unit, err) : 0)
            ?: registry_check_notice(api_registry(request), &notice, err);
    if (r < 0)
        return r;
    old = registry_notice(api_registry(request), notice.unit, notice.topic);
    if (changes_nothing(old, &notice))
        return api_answer_empty(request, 204);
    r = is_unit ? api_take_unit_change(
                      request, old != NULL && old->wall_ms + REPEAT_MS > api_wall_ms(request->api), err)
                : 0;
    return r < 0 ? r : api_propose(request, &notice.base, api_answer_done);
}
