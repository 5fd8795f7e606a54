/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/applications/screen_texts.h"

#include <inttypes.h>

#include "base/alloc.h"
#include "base/times.h"
#include "fleetctl/mirrors/mirrors.h"
#include "fleetctl/notices/notices.h"
#include "fleetctl/output/timestamp.h"

#define HOSTS_NAMED_MAX 3u
#define COMMIT_SIZE     7
#define BACKUP_TOPIC    "backup" /* Of the add-on. Its dumps have "backup.dumps". */

static bool is(const json_t *json, const char *key, const char *word)
{
    return streq(ctl_api_text(json, key), word);
}

/* ---- the first line ---- */

static size_t count_problems(const json_t *status, const char *severity)
{
    size_t count = 0;

    JSON_FOREACH (problem, json_object_get(status, "problems"))
        count += is(problem, "severity", severity);
    return count;
}

static bool is_down(const json_t *status)
{
    return is(status, "site", "down") || is(status, "site", "partly-down");
}

const char *screen_dot(const json_t *status)
{
    if (is_down(status) || is(status, "state", "degraded") || count_problems(status, "error") > 0)
        return "×";
    if (is(status, "site", "unknown") || is(status, "state", "unknown"))
        return "?";
    return is(status, "state", "stopped") || is(status, "state", "finished") ? "○" : "●";
}

/* "1 error and 2 warnings"; NULL: it has no problem. */
static char *problem_counts(const json_t *status)
{
    const size_t errors = count_problems(status, "error"), warnings = count_problems(status, "warning");
    struct strbuf text = {0};

    if (errors > 0)
        strbuf_addf(&text, "%zu error%s", errors, errors == 1 ? "" : "s");
    if (warnings > 0)
        strbuf_addf(&text, "%s%zu warning%s", errors > 0 ? " and " : "", warnings, warnings == 1 ? "" : "s");
    return text.text;
}

/* Whether the line of a URL gives the reason for the state. */
static bool is_degraded_by_url(const json_t *status)
{
    JSON_FOREACH (service, json_object_get(status, "services"))
        if (ctl_api_text(service, "reason")[0] != '\0')
            return false;
    JSON_FOREACH (url, json_object_get(status, "urls"))
        if (ctl_api_text(url, "why")[0] != '\0' &&
            (!is(url, "verdict", "up") || ctl_api_text(url, "reason")[0] != '\0'))
            return true;
    return false;
}

char *screen_headline(const json_t *status)
{
    const char *name = ctl_api_text(status, "name"), *state = ctl_api_text(status, "state"),
               *reason = ctl_api_text(status, "reason");
    const bool is_running = streq(state, "running");
    _cleanup_(freep) char *counts = problem_counts(status), *why = NULL;

    /* The problems or the URLs below say why. */
    if (reason[0] != '\0' && count_problems(status, "error") == 0 && !is_degraded_by_url(status))
        why = xasprintf(": %s", reason);
    if (is_down(status))
        return xasprintf("%s is %s%s", name, is(status, "site", "down") ? "down" : "partly down", why ?: "");
    if (is(status, "site", "up") && streq(state, "unknown"))
        return xasprintf("%s is up, but its state is unknown%s", name, why ?: "");
    if (is(status, "site", "up") && !is_running)
        return xasprintf("%s is up, %s %s%s", name, streq(state, "changing") ? "and" : "but", state,
                         why ?: "");
    if (streq(state, "unknown"))
        return xasprintf("The state of %s is unknown%s", name, why ?: "");
    if (!is_running)
        return xasprintf("%s is %s%s", name, state, why ?: "");
    if (is(status, "site", "unknown"))
        return xasprintf("%s is active, but fleet cannot tell whether it serves", name);
    if (counts != NULL)
        return xasprintf("%s is %s, but has %s", name, is(status, "site", "up") ? "up" : "active", counts);
    if (is(json_object_get(status, "release"), "verdict", "rolled-back") ||
        is(json_object_get(status, "release"), "verdict", "failed"))
        return xasprintf("%s is %s, but its newest release has failed", name,
                         is(status, "site", "up") ? "up" : "active");
    return xasprintf("%s is %s", name, is(status, "site", "up") ? "up and running" : "running");
}

/* ---- URLs ---- */

static char *url_text(const json_t *url)
{
    const char *why = ctl_api_text(url, "why");
    const uint64_t code = ctl_api_count(json_object_get(url, "probe"), "status");
    struct strbuf text = {0};

    strbuf_add(&text, ctl_api_text(url, "url"));
    if (is(url, "verdict", "unknown"))
        strbuf_add(&text, " may be down");
    else if (is(url, "verdict", "up") && code > 0)
        strbuf_addf(&text, " responds with %" PRIu64, code);
    else
        strbuf_addf(&text, " is %s", ctl_api_text(url, "verdict"));
    if (why[0] != '\0')
        strbuf_addf(&text, "%s %s", is(url, "verdict", "up") ? ";" : ":", why);
    return strbuf_take(&text);
}

void screen_add_urls(const json_t *status, struct strlist *texts)
{
    for (int is_up = 0; is_up <= 1; is_up++)
        JSON_FOREACH (url, json_object_get(status, "urls"))
            if (is(url, "verdict", "up") == is_up)
                strlist_take(texts, url_text(url));
}

/* ---- releases ---- */

static const char *verdict_text(const json_t *release)
{
    static const struct {
        const char *verdict, *text;
    } rows[] = {
        {"running", " (in progress)"},
        {"paused", " (paused)"},
        {"failed", " (failed)"},
        {"rolled-back", " (failed, and rolled back)"},
    };

    for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
        if (is(release, "verdict", rows[i].verdict))
            return rows[i].text;
    return "";
}

/* The client has only stated its login, so the user that the leader has authenticated stands beside it. */
static void add_user(struct strbuf *text, const json_t *release)
{
    static const char root[] = "uid 0 on ";
    const char *login = ctl_api_text(release, "login"), *stored = ctl_api_text(release, "user");
    const bool is_root = str_has_prefix(stored, root);
    _cleanup_(freep) char *user = is_root ? xasprintf("root on %s", stored + strlen(root)) : xstrdup(stored);

    if (login[0] != '\0' && !(is_root && streq(login, "root")))
        strbuf_addf(text, " by %s (%s)", login, user);
    else if (user[0] != '\0')
        strbuf_addf(text, " by %s", user);
}

char *screen_release(const json_t *release)
{
    const char *commit = ctl_api_text(release, "commit"), *tag = ctl_api_text(release, "tag"),
               *message = ctl_api_text(release, "message");
    const bool is_hash =
        commit[strspn(commit, "0123456789abcdef")] == '\0'; /* A client can state any text. */
    const uint64_t created_ms = ctl_api_count(release, "created"), now = wall_ms();
    _cleanup_(freep) char *age = moment_span(now > created_ms ? (now - created_ms) / 1000 : 0);
    struct strbuf text = {0};

    strbuf_addf(&text, "%" PRIu64 "%s", ctl_api_count(release, "number"), verdict_text(release));
    if (json_is_integer(json_object_get(release, "returnsTo")))
        strbuf_addf(&text, ", a rollback to %" PRIu64 ",", ctl_api_count(release, "returnsTo"));
    else if (is(release, "kind", "rollback"))
        strbuf_add(&text, ", a rollback,");
    add_user(&text, release);
    if (tag[0] != '\0')
        strbuf_addf(&text, ", tag %s", tag);
    if (commit[0] != '\0')
        strbuf_addf(&text, ", commit %.*s%s", is_hash ? COMMIT_SIZE : (int)strlen(commit), commit,
                    ctl_api_flag(release, "dirty") ? "-dirty" : "");
    strbuf_addf(&text, ", %s ago", age);
    if (message[0] != '\0')
        strbuf_addf(&text, ": %s", message);
    return strbuf_take(&text);
}

/* ---- data ---- */

static char *data_text(const json_t *data)
{
    _cleanup_(freep) char *mirror = mirror_text(data);
    struct strbuf text = {0};
    bool has_backup = false;

    strbuf_addf(&text, "on %s; %s", ctl_api_text(data, "home"), mirror);
    JSON_FOREACH (notice, json_object_get(data, "notices")) {
        _cleanup_(freep) char *backup = NULL;

        if (!is(notice, "topic", BACKUP_TOPIC) && !is(notice, "topic", BACKUP_TOPIC ".dumps"))
            continue;
        backup = notice_text(notice);
        strbuf_addf(&text, "; %s", backup);
        has_backup = true;
    }
    /* The server of a replicated database is backed up as a whole, through one of its units. */
    if (!has_backup && json_object_get(data, "notices") != NULL && !is(data, "state", "replicated"))
        strbuf_add(&text, "; no backup");
    return strbuf_take(&text);
}

void screen_add_data(const json_t *status, struct strlist *texts)
{
    _cleanup_(json_decrefp) json_t *services_by_text = json_object();
    const char *shared;
    json_t *services;

    JSON_FOREACH (data, json_object_get(status, "data")) {
        _cleanup_(freep) char *text = data_text(data);
        const char *before = ctl_api_text(services_by_text, text);

        json_object_set_new(
            services_by_text, text,
            json_sprintf("%s%s%s", before, before[0] != '\0' ? ", " : "", ctl_api_text(data, "service")));
    }
    json_object_foreach (services_by_text, shared, services)
        strlist_take(texts, xasprintf("%s %s", json_string_value(services), shared));
}

/* ---- services ---- */

static const char *state_word(const json_t *service)
{
    const char *state = ctl_api_text(service, "state"), *problem = ctl_api_text(service, "problem");

    if (streq(state, "loaded") || streq(state, "inactive"))
        return "stopped";
    if (!streq(state, "active") && !streq(state, "running"))
        return state;
    if (problem[0] != '\0')
        return problem;
    return streq(state, "active") && is(service, "kind", "timer") ? "scheduled" : "running";
}

static char *hosts_text(const json_t *service)
{
    const uint64_t count = ctl_api_count(service, "hostCount");
    struct strbuf text = {0};

    if (count > HOSTS_NAMED_MAX)
        return xasprintf("%" PRIu64 " hosts", count);
    JSON_FOREACH (host, json_object_get(service, "hosts"))
        strbuf_addf(&text, "%s%s", text.size > 0 ? "," : "", json_string_value(host) ?: "");
    return text.text ?: xstrdup("-");
}

static const char *image_of(const json_t *service)
{
    static const char *const implied[] = {"docker.io/library/", "docker.io/"};
    const char *image = ctl_api_text(service, "image");

    for (size_t i = 0; i < ARRAY_SIZE(implied); i++)
        if (str_has_prefix(image, implied[i]))
            return image + strlen(implied[i]);
    return ctl_api_flag(service, "built") ? "built image" : image;
}

/* Why it does not run, or else when and what it runs. */
static char *detail_of(const json_t *service)
{
    const char *reason = ctl_api_text(service, "reason"), *image = image_of(service);
    struct strbuf text = {0};

    if (reason[0] != '\0')
        return xstrdup(reason);
    JSON_FOREACH (time, json_object_get(service, "onCalendar"))
        strbuf_addf(&text, "%s%s", text.size > 0 ? " and " : "", json_string_value(time) ?: "");
    strbuf_addf(&text, "%s%s", text.size > 0 && image[0] != '\0' ? "; " : "", image);
    return strbuf_take(&text);
}

void screen_add_service_cells(const json_t *status, struct strlist *cells)
{
    static const char *const header[SCREEN_COLUMNS] = {"SERVICE", "STATE", "ACTIVE", "HOSTS", "DETAIL"};

    for (size_t i = 0; i < SCREEN_COLUMNS; i++)
        strlist_add(cells, header[i]);
    JSON_FOREACH (service, json_object_get(status, "services")) {
        const uint64_t wanted = ctl_api_count(service, "wanted");

        strlist_add(cells, ctl_api_text(service, "name"));
        strlist_add(cells, state_word(service));
        strlist_take(cells, wanted > 0
                                ? xasprintf("%" PRIu64 "/%" PRIu64, ctl_api_count(service, "active"), wanted)
                                : xstrdup("-"));
        strlist_take(cells, hosts_text(service));
        strlist_take(cells, detail_of(service));
    }
}
