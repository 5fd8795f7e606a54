/* SPDX-License-Identifier: Apache-2.0 */
/* setup: makes hosts members of one cluster, with this version of fleet. It surveys, plans, changes and
 * verifies.
 *
 * A run holds a lock on each of its hosts, and acts only on a survey from within these locks. So two runs
 * that share a host take turns. It keeps no record of its progress: the next survey finds what is left. */
#include <config.h>

#include "base/alloc.h"
#include "base/times.h"
#include "fleetctl/changes/cluster_units.h"
#include "fleetctl/output/output.h"
#include "fleetctl/output/terminal.h"
#include "fleetctl/setup/dialed.h"
#include "fleetctl/setup/run.h"
#include "fleetctl/verbs.h"
#include "fleetctl/wait/retry.h"

#define DEFAULT_NAME "default"
#define LOCK_SECONDS "1800"
#define PAGES_MAX    10000u
#define ELECTION_MS  10000u

static void setup_done(struct setup *s)
{
    sessions_done(&s->sessions);
    setup_plan_done(&s->plan);
    for (size_t i = 0; i < s->count; i++) {
        survey_done(&s->hosts[i]);
        survey_done(&s->latest[i]);
    }
    free(s->hosts);
    free(s->latest);
    packages_done(&s->packages);
    strlist_done(&s->destinations);
    remembered_done(&s->cluster);
}

static void add_destinations(struct setup *s, const struct strlist *destinations)
{
    for (size_t i = 0; i < destinations->count; i++)
        if (!strlist_has(&s->destinations, destinations->items[i]))
            strlist_add(&s->destinations, destinations->items[i]);
}

static int gather_hosts(struct setup *s, const struct strlist *args, struct err *err)
{
    const int r = remembered_read(s->ctl->options.cluster, &s->cluster, err);

    if (r < 0)
        return r;
    if (s->cluster.name == NULL)
        s->cluster.name = xstrdup(s->ctl->options.cluster ?: DEFAULT_NAME);
    add_destinations(s, args);
    add_destinations(s, &s->cluster.hosts);
    add_destinations(s, &s->cluster.untrusted);
    if (s->destinations.count == 0)
        return err_set(err, -EINVAL,
                       "no cluster \"%s\" is remembered: name its hosts, as in fleetctl setup root@HOST",
                       s->cluster.name);
    s->count = s->destinations.count;
    s->hosts = xcalloc(s->count, sizeof *s->hosts);
    s->latest = xcalloc(s->count, sizeof *s->latest);
    for (size_t i = 0; i < s->count; i++) {
        struct survey *host = &s->hosts[i];

        host->destination = s->destinations.items[i];
        host->dialed = dialed_find(&s->ctl->options, host->destination);
        host->is_named = strlist_has(args, host->destination);
        host->is_untrusted = !host->is_named && strlist_has(&s->cluster.untrusted, host->destination);
        s->latest[i] = *host;
    }
    return 0;
}

/* All runs lock in the order of the machine IDs, so none waits for another in a cycle. */
static bool lock_hosts(struct setup *s)
{
    _cleanup_(strlist_done) struct strlist ids = {0}, sorted = {0};

    for (size_t i = 0; i < s->count; i++)
        SESSION_REQUEST(&s->sessions.items[i], "id");
    sessions_wait(&s->sessions);
    for (size_t i = 0; i < s->count; i++)
        strlist_add(&ids, s->sessions.items[i].output);
    strlist_copy(&sorted, &ids);
    strlist_remove(&sorted, "");
    strlist_sort(&sorted);
    for (size_t i = 0; i < sorted.count; i++) {
        struct session *session =
            &s->sessions.items[str_index((const char *const *)ids.items, ids.count, sorted.items[i])];

        if (i > 0 && streq(sorted.items[i], sorted.items[i - 1]))
            continue;
        SESSION_REQUEST(session, "lock", "1");
        sessions_wait(&s->sessions);
        if (session->status > 0) {
            print_error("%s: waiting for another setup, or for the last step of an interrupted one",
                        session->destination);
            SESSION_REQUEST(session, "lock", LOCK_SECONDS);
            sessions_wait(&s->sessions);
        }
        if (session->status != 0) {
            setup_relay(session->destination, session->errors);
            print_error("%s: cannot lock /run/fleet-setup.lock, so nothing was changed",
                        session->destination);
            return false;
        }
    }
    return true;
}

static bool awaits_leader(const struct setup *s)
{
    const struct survey *witness = survey_missing_witness(s->hosts, s->count, s->cluster.id);

    if (witness != NULL && *witness->cluster != '\0')
        return true;
    for (size_t i = 0; i < s->count; i++)
        if (*s->hosts[i].cluster != '\0')
            return survey_contact(s->hosts, s->count, s->cluster.id) == NULL ||
                   survey_dissenter(s->hosts, s->count, s->cluster.id) != NULL;
    return false;
}

/* Reads the cluster's units, if a host may join. */
static bool survey_addons(struct setup *s, struct addon_needs *ret)
{
    const struct survey *contact = survey_contact(s->hosts, s->count, s->cluster.id);
    _cleanup_(freep) char *path = NULL;

    for (size_t i = 0; i < s->count && path == NULL; i++)
        if (s->hosts[i].responds && !s->hosts[i].has_data)
            path = xstrdup("units");
    for (size_t pages = 0; contact != NULL && path != NULL && pages < PAGES_MAX; pages++) {
        const size_t host = (size_t)(contact - s->hosts);
        _cleanup_(json_decrefp) json_t *page = NULL;
        _cleanup_(freep) char *token = NULL;

        if (!SETUP_STEP(s, host, "get", path))
            return false;
        page = json_loads(s->sessions.items[host].output, 0, NULL);
        JSON_FOREACH (unit, json_object_get(page, "units")) {
            _cleanup_(unit_file_freep) struct unit_file *file = cluster_units_options(unit);
            _cleanup_(requirements_freep) struct requirements *requirements =
                requirements_new(file, ctl_api_text(unit, "name"));

            addon_needs_add(ret, requirements);
            addon_needs_add_entry_ports(ret, requirements);
        }
        token = ctl_api_escape(ctl_api_text(page, "nextPageToken"));
        free(path);
        path = *token != '\0' ? xasprintf("units?nextPageToken=%s", token) : NULL;
    }
    return true;
}

/* Returns the plan's actions and warnings as one text, or NULL if it has obstacles. Prints it unless it
 * equals 'shown'. */
static char *make_plan(struct setup *s, const struct network *network, const char *shown)
{
    _cleanup_(addon_needs_done) struct addon_needs addons = {0};
    const struct setup_input input = {s->hosts,
                                      s->count,
                                      &s->packages,
                                      s->cluster.name,
                                      s->cluster.id,
                                      *network,
                                      &s->ctl->options.setup.replace,
                                      &addons};
    _cleanup_(freep) char *actions = NULL, *warnings = NULL, *text = NULL;
    const uint64_t end_ms = now_ms() + ELECTION_MS;
    const struct setup_plan *plan = &s->plan;

    setup_plan_done(&s->plan);
    do
        setup_survey(s, s->hosts);
    while (awaits_leader(s) && now_ms() < end_ms && pause_ms(SETUP_POLL_MS) >= 0);
    if (!survey_addons(s, &addons))
        return NULL;
    setup_plan_make(&input, &s->plan);
    actions = strlist_join(&plan->actions, "\n");
    warnings = strlist_join(&plan->warnings, "\n");
    text = xasprintf("%s\n%s", actions, warnings);
    if (plan->obstacles.count == 0) {
        if (shown != NULL && streq(shown, text))
            return TAKE_PTR(text);
        print_line("%s", plan->actions.count > 0 ? "Plan:" : "The hosts need no change");
        for (size_t i = 0; i < plan->actions.count; i++)
            print_line("  %s", plan->actions.items[i]);
        fflush(stdout);
    }
    for (size_t i = 0; i < plan->warnings.count; i++)
        print_warning("%s", plan->warnings.items[i]);
    for (size_t i = 0; i < plan->obstacles.count; i++)
        print_error("Error: %s", plan->obstacles.items[i]);
    return plan->obstacles.count == 0 ? TAKE_PTR(text) : NULL;
}

static void warn_of_variable(const char *name)
{
    if ((getenv(name) ?: "")[0] != '\0')
        print_warning("%s is set, so later commands may reach another cluster: unset it", name);
}

/* No host is locked while a person reads the plan. */
static int run(struct setup *s, const struct network *network)
{
    _cleanup_(freep) char *confirmed = NULL, *plan = NULL;

    sessions_open(&s->sessions, &s->ctl->options, &s->destinations);
    if (s->ctl->options.dry_run || terminal_has_person()) {
        confirmed = make_plan(s, network, NULL);
        if (confirmed != NULL && s->ctl->options.dry_run)
            return CTL_EXIT_DONE;
        if (confirmed == NULL || (s->plan.actions.count > 0 && !terminal_confirm("Continue?")))
            return ctl_error("Nothing was changed");
    }
    if (!lock_hosts(s))
        return CTL_EXIT_FAILED;
    plan = make_plan(s, network, confirmed);
    if (plan == NULL)
        return ctl_error("Nothing was changed");
    if (confirmed != NULL && !streq(confirmed, plan))
        return ctl_error(
            "The plan is no longer the one that you saw, so nothing was changed: repeat the command");
    if (!setup_change(s) || !setup_verify(s))
        return ctl_error("The setup is not complete: remove the cause above, and repeat the command");
    warn_of_variable("FLEETCTL_ENDPOINT");
    warn_of_variable("FLEETCTL_TUNNEL");
    return CTL_EXIT_DONE;
}

int verb_setup(struct ctl *ctl, const struct strlist *args)
{
    const struct ctl_options *o = &ctl->options;
    const char *wrong = ctl_options_given(o, "endpoint tunnel");
    _cleanup_(closep) int lock = -1;
    _cleanup_(setup_done) struct setup s = {.ctl = ctl};
    struct network network = {0};
    struct err err = {0};

    if (wrong != NULL)
        return ctl_usage(
            "fleetctl setup: --%s does not apply; for a jump host, use ProxyJump in ~/.ssh/config", wrong);
    if (o->replace)
        return ctl_usage("fleetctl setup: write --replace=MACHINE after \"setup\"");
    if (o->setup.network != NULL && network_parse(o->setup.network, &network, &err) < 0)
        return ctl_usage("fleetctl setup: --network: %s", err.text);
    if (!o->dry_run)
        lock = remembered_lock(&err);
    if ((!o->dry_run && lock < 0) || packages_find(&o->setup.packages, &s.packages, &err) < 0 ||
        gather_hosts(&s, args, &err) < 0)
        return ctl_error("Error: %s", err.text);
    return run(&s, &network);
}
