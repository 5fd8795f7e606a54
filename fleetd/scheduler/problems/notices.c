/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/problems/notices.h"

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/times.h"
#include "fleetd/scheduler/problems/outage_causes.h"
#include "fleetd/scheduler/problems/subjects.h"
#include "fleetd/scheduler/state.h"
#include "raftstore/registry/contents.h"
#include "raftstore/registry/notices.h"
#include "raftstore/registry/releases/advice.h"

#define REQUESTS_TOPIC    "requests" /* A proxy reports a failing site on this topic. */
#define RECENT_RELEASE_MS (UINT64_C(24) * 3600 * 1000)

static bool causes(const struct scheduler *scheduler, const struct registry_notice *notice,
                   enum problem_kind kind)
{
    if (notice_has_lapsed(scheduler->registry, notice, scheduler_wall_ms(scheduler)))
        return false;
    if (streq(notice->topic, REQUESTS_TOPIC) && notice_is_from_proxy(scheduler->registry, notice))
        return kind == PROBLEM_SITE_FAILING;
    switch (notice->severity) {
    case SEVERITY_ERROR: return kind == PROBLEM_NOTICE_ERROR;
    case SEVERITY_WARNING: return kind == PROBLEM_NOTICE_WARNING;
    default: return kind == PROBLEM_NOTICE_OVERDUE && notice_is_overdue(notice, scheduler_wall_ms(scheduler));
    }
}

bool problems_proxy_reports_failure(const struct scheduler *scheduler, const char *unit)
{
    const struct registry_notice *notice = registry_notice(scheduler->registry, unit, REQUESTS_TOPIC);

    return notice != NULL && causes(scheduler, notice, PROBLEM_SITE_FAILING);
}

static void add_reason(struct strbuf *reason, const struct registry_notice *notice)
{
    _cleanup_(freep) char *time = wall_format(notice->wall_ms), *ttl = duration_format(notice->ttl_ms);

    strbuf_addf(reason, "%s%s: ", reason->size > 0 ? "; " : "", notice->topic);
    if (notice->severity == SEVERITY_INFO)
        strbuf_addf(reason, "the last one is from %s, which is more than %s ago%s%s", time, ttl,
                    notice->text[0] != '\0' ? ", and says: " : "", notice->text);
    else
        strbuf_add(reason, notice->text[0] != '\0' ? notice->text : "no reason was given");
}

/* A proxy's messages are in the journal of the unit that the author reloads, if there is one. */
static char *advice_of_proxy(const struct registry_unit *author)
{
    _cleanup_(unit_file_freep) struct unit_file *file = registry_content_parse(author->content);
    _cleanup_(strlist_done) struct strlist parts = {0};

    xfleet_split_words(unit_file_last(file, "Unit", "PropagatesReloadTo"), &parts);
    return problem_advice("fleetctl journal %s", parts.count > 0 ? parts.items[0] : author->name);
}

/* Whether the failure has an explanation other than the unit's release at this time. */
static bool has_other_cause(const struct scheduler *scheduler, const struct registry_unit *unit,
                            uint64_t release_wall_ms)
{
    for (const struct problem *lost = scheduler->problems->open[PROBLEM_MACHINE_LOST]; lost != NULL;
         lost = lost->next)
        if (lost->since_wall_ms >= release_wall_ms)
            return true;
    return outage_find_causes(scheduler, unit).down_need != NULL;
}

/* Names the rollback if a release may be the cause. A second rollback would bring that release back. */
static char *reason_of_site(const struct scheduler *scheduler, const struct registry_notice *notice)
{
    const struct registry_unit *unit = registry_unit(scheduler->registry, notice->unit);
    const struct registry_revision *release = registry_newest_revision(unit);
    _cleanup_(freep) char *argument = release_rollback_argument(scheduler->registry, unit),
                          *rollback = problem_advice("fleetctl rollback %s", argument);

    if (registry_rollback_target(unit, 0) == NULL)
        return xstrdup(notice->text);
    /* A restart or a new credential is a revision too, but a rollback does not undo it. */
    while (release > unit->revisions && release[-1].content == release->content)
        release--;
    if (release->back || release->wall_ms + RECENT_RELEASE_MS < scheduler_wall_ms(scheduler) ||
        has_other_cause(scheduler, unit, release->wall_ms))
        return xstrdup(notice->text);
    return xasprintf("%s; if the new revision %u is the cause, run: %s", notice->text, release->number,
                     rollback);
}

static void find_kind(const struct scheduler *scheduler, const struct unit_notices *notices,
                      enum problem_kind kind, struct findings *out)
{
    const struct registry_notice *first = NULL;
    _cleanup_(strbuf_done) struct strbuf reason = {0};
    _cleanup_(strlist_done) struct strlist topics = {0};
    struct finding *finding;
    bool is_placed;

    for (size_t i = 0; i < notices->count; i++)
        if (causes(scheduler, notices->items[i], kind)) {
            first = first ?: notices->items[i];
            add_reason(&reason, notices->items[i]);
            strlist_add(&topics, notices->items[i]->topic);
        }
    if (first == NULL)
        return;
    if (kind == PROBLEM_SITE_FAILING) {
        findings_add(out, kind, "", reason_of_site(scheduler, first));
        return;
    }
    if (notice_is_from_proxy(scheduler->registry,
                             first)) { /* It is one problem, whichever host repeats it. */
        findings_add(out, kind, "", strbuf_take(&reason))->advice =
            advice_of_proxy(registry_unit(scheduler->registry, first->author));
        return;
    }
    /* The problem's event is charged to the unit's machine, or else to the author's. */
    is_placed = registry_unit(scheduler->registry, first->unit)->target[0] != '\0';
    finding = findings_add(out, kind, is_placed ? "" : first->machine_id, strbuf_take(&reason));
    strlist_copy(&finding->parts, &topics);
    if (first->author[0] != '\0')
        finding->advice = problem_advice("fleetctl journal %s", first->author);
}

void problems_find_in_notices(const struct scheduler *scheduler, const char *unit, struct findings *out)
{
    static const enum problem_kind kinds[] = {PROBLEM_NOTICE_ERROR, PROBLEM_SITE_FAILING,
                                              PROBLEM_NOTICE_WARNING, PROBLEM_NOTICE_OVERDUE};
    const struct unit_notices *notices = registry_notices_of(scheduler->registry, unit);

    for (size_t i = 0; notices != NULL && i < ARRAY_SIZE(kinds); i++)
        find_kind(scheduler, notices, kinds[i], out);
}

void problems_note_overdue_notices(struct scheduler *scheduler)
{
    NAME_MAP_FOREACH (const struct unit_notices, notices, registry_notices(scheduler->registry))
        for (size_t i = 0; i < notices->count; i++) {
            struct subject *subject;

            if (!causes(scheduler, notices->items[i], PROBLEM_NOTICE_OVERDUE))
                continue;
            subject = subject_get(scheduler->problems, SUBJECT_UNIT, name_map_name(notices));
            if (subject->tracked == NULL) /* Otherwise it is examined regularly. */
                subject_enqueue(scheduler->problems, subject, QUEUE_NOW, scheduler->now_ms);
        }
}
