/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/overview/problems.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <unistd.h>

#include "base/alloc.h"
#include "fleetctl/output/output.h"
#include "fleetctl/overview/older_leader.h"
#include "fleetctl/overview/problem_text.h"
#include "protocol/api_reasons.h"

#define PROBLEM_INDENT 13
#define CAUSE_INDENT   20
#define SUMMARIES_MAX  3u
#define EMERGENCY_PAGE "docs/guide/emergency.md"

static const json_t *list_of(const struct overview *o)
{
    return json_object_get(o->problems, "problems");
}

/* Whether the leader, or this host, is too old to have the route. */
static bool is_older(const struct ctl *ctl, int r)
{
    return r == -ENOENT || (r == -EAGAIN && streq(ctl_api_reason(ctl->api), API_REASON_NO_LEADER));
}

int overview_read_problems(struct ctl *ctl, struct overview *o, struct err *err)
{
    struct err first = {0};
    int r = ctl_api_call(ctl->api, "GET", "problems", NULL, 0, &o->problems, &first);

    if (is_older(ctl, r))
        return older_leader_find_problems(ctl, o, err);
    if (r < 0)
        return err_set(err, r, "%s", err_text(&first, r));
    if (!json_is_array(list_of(o)) || ctl_api_text(o->problems, "state")[0] == '\0')
        return err_set(err, -EBADMSG, "fleetd's response to GET /fleet/v1/problems has no list of problems");
    ctl->stale = streq(ctl_api_text(json_array_get(list_of(o), 0), "kind"), "no-leader");
    return 0;
}

bool overview_is_running(const struct overview *o)
{
    return streq(ctl_api_text(o->problems, "state"), "running");
}

static bool refers_to(const json_t *reference, const json_t *problem)
{
    return streq(ctl_api_text(reference, "kind"), ctl_api_text(problem, "kind")) &&
           streq(ctl_api_text(reference, "unit"), ctl_api_text(problem, "unit")) &&
           streq(ctl_api_text(reference, "machineID"), ctl_api_text(problem, "machineID"));
}

static bool is_cause_of(const json_t *problem, const json_t *outage)
{
    JSON_FOREACH (reference, json_object_get(outage, "causes"))
        if (refers_to(reference, problem))
            return true;
    return false;
}

static bool is_symptom_of(const json_t *problem, const json_t *outage)
{
    const json_t *reference = json_object_get(problem, "partOf");

    return reference != NULL && refers_to(reference, outage);
}

/* The first outage in the list below which the problem stands; NULL: it stands alone. */
static const json_t *find_outage(const json_t *list, const json_t *problem)
{
    JSON_FOREACH (outage, list)
        if (is_cause_of(problem, outage) || is_symptom_of(problem, outage))
            return outage;
    return NULL;
}

bool problem_is_cause(const json_t *list, const json_t *problem)
{
    JSON_FOREACH (outage, list)
        if (is_cause_of(problem, outage))
            return true;
    return false;
}

/* A global unit may have the same problem on many machines. */
char *overview_summary(const struct overview *o)
{
    _cleanup_(strlist_done) struct strlist shown = {0};
    _cleanup_(freep) char *text = NULL;
    size_t more = ctl_api_count(o->problems, "leftOut");

    JSON_FOREACH (problem, list_of(o)) {
        if (strlist_has(&shown, ctl_api_text(problem, "summary")) || find_outage(list_of(o), problem) != NULL)
            continue;
        if (shown.count < SUMMARIES_MAX)
            strlist_add(&shown, ctl_api_text(problem, "summary"));
        else
            more++;
    }
    text = strlist_join(&shown, ", ");
    return more > 0 ? xasprintf("%s and %zu more", text, more) : TAKE_PTR(text);
}

void overview_print_state(const struct overview *o)
{
    _cleanup_(freep) char *summary = overview_summary(o);
    const size_t warnings = ctl_api_count(o->problems, "warnings");

    print_line("%s cluster", overview_is_running(o) ? "●" : "×");
    if (!overview_is_running(o))
        print_line("      State: %s (%s)", ctl_api_text(o->problems, "state"), summary);
    else if (warnings > 0)
        print_line("      State: running (%zu warning%s)", warnings, warnings == 1 ? "" : "s");
    else
        print_line("      State: running");
}

static void print_affected(const json_t *problem, int indent)
{
    const json_t *names = json_object_get(problem, "affectedUnits"), *name;
    _cleanup_(strbuf_done) struct strbuf line = {0};
    size_t i;

    json_array_foreach (names, i, name)
        if (json_is_string(name))
            strbuf_addf(&line, "%s%s", i > 0 ? ", " : "", json_string_value(name));
    if (line.size > 0 && ctl_api_count(problem, "affectedCount") > json_array_size(names))
        strbuf_addf(&line, " and %" PRIu64 " more",
                    ctl_api_count(problem, "affectedCount") - json_array_size(names));
    if (line.size > 0)
        print_line("%*saffected units: %s", indent, "", line.text);
}

/* 'is_cause': it stands below an outage. */
static void print_problem(const json_t *problem, bool is_cause)
{
    const int indent = is_cause ? CAUSE_INDENT : PROBLEM_INDENT;
    _cleanup_(freep) char *text = problem_text(problem), *advice = problem_advice_text(problem);

    print_line("%*s: %s", indent - 2, is_cause ? "cause" : problem_label(problem), text);
    print_affected(problem, indent);
    print_line("%*s%s", indent, "", advice);
}

/* A cause of several outages has its reason only below the first one. */
static void print_causes(const json_t *list, const json_t *outage)
{
    JSON_FOREACH (problem, list) {
        if (is_symptom_of(problem, outage))
            print_line("%*s: %s", CAUSE_INDENT - 2, "proxy", ctl_api_text(problem, "reason"));
        else if (is_cause_of(problem, outage) && find_outage(list, problem) == outage)
            print_problem(problem, true);
        else if (is_cause_of(problem, outage))
            print_line("%*s: %s", CAUSE_INDENT - 2, "cause", ctl_api_text(problem, "summary"));
    }
}

static void print_all(const json_t *list)
{
    JSON_FOREACH (problem, list) {
        if (find_outage(list, problem) != NULL)
            continue;
        print_problem(problem, false);
        if (json_object_get(problem, "causes") != NULL)
            print_causes(list, problem);
    }
}

/* Returns the page's path in an installation from a package or the tarball, or else in the sources. */
static const char *emergency_page(void)
{
    static const char *const installed[] = {"/usr/share/doc/fleetd/" EMERGENCY_PAGE,
                                            "/usr/local/share/doc/fleet/" EMERGENCY_PAGE};

    for (size_t i = 0; i < ARRAY_SIZE(installed); i++)
        if (access(installed[i], R_OK) == 0)
            return installed[i];
    return EMERGENCY_PAGE;
}

void overview_print_problems(const struct overview *o)
{
    print_all(list_of(o));
    if (ctl_api_count(o->problems, "leftOut") > 0)
        print_line("%13sand %" PRIu64 " more problems", "", ctl_api_count(o->problems, "leftOut"));
    /* Scripts may rely on the problems being the last lines. */
    if (!overview_is_running(o) && isatty(STDOUT_FILENO))
        print_line("%11s: if a host, the majority or data is lost, follow %s", "Docs", emergency_page());
}
