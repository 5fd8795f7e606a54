/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/setup/survey.h"

#include "base/alloc.h"
#include "fleetctl/client/api.h"

static const char *fact(const struct survey *survey, const char *key)
{
    for (size_t i = 0; i < survey->lines.count; i++)
        if (str_has_prefix(survey->lines.items[i], key) && survey->lines.items[i][strlen(key)] == '=')
            return survey->lines.items[i] + strlen(key) + 1;
    return "";
}

void survey_parse(struct survey *survey, const char *text)
{
    survey_done(survey);
    strlist_add_split(&survey->lines, text ?: "", '\n');
    survey->responds = text != NULL;
    survey->id = fact(survey, "id");
    survey->hostname = fact(survey, "hostname");
    survey->arch = fact(survey, "arch");
    survey->systemd = fact(survey, "systemd");
    survey->systems = fact(survey, "systems");
    survey->missing = fact(survey, "missing");
    survey->configured = fact(survey, "configured");
    survey->format = fact(survey, "format");
    survey->version = fact(survey, "version");
    survey->build = fact(survey, "build");
    survey->outsider = fact(survey, "outsider");
    survey->firewall = fact(survey, "firewall");
    survey->outer = fact(survey, "outer");
    survey->outer_file = fact(survey, "outer_file");
    survey->has_own_outer = *fact(survey, "own_outer") != '\0';
    survey->forgets_rules = *fact(survey, "forgets_rules") != '\0';
    survey->refuses_ipv6 = *fact(survey, "refuses_ipv6") != '\0';
    strlist_add_split(&survey->strangers, fact(survey, "strangers"), ' ');
    strlist_add_split(&survey->defaults, fact(survey, "default"), ' ');
    strlist_add_split(&survey->addresses, fact(survey, "addresses"), ' ');
    strlist_add_split(&survey->tcp_ports, fact(survey, "tcp_ports"), ' ');
    strlist_add_split(&survey->routes, fact(survey, "routes"), ' ');
    strlist_add_split(&survey->rules, fact(survey, "rules"), ' ');
    strlist_add_split(&survey->own_rules, fact(survey, "own_rules"), ' ');
    survey->status = json_loads(fact(survey, "status"), 0, NULL);
    survey->members = json_loads(fact(survey, "members"), 0, NULL);
    survey->machines = json_loads(fact(survey, "machines"), 0, NULL);
    survey->mirrors = json_loads(fact(survey, "mirrors"), 0, NULL);
    survey->cluster = ctl_api_text(survey->status, "cluster");
    survey->has_data = *fact(survey, "data") != '\0' || *survey->cluster != '\0';
    survey->is_unfinished = *fact(survey, "unfinished") != '\0';
    survey->is_unconfigured = *fact(survey, "unconfigured") != '\0';
}

void survey_done(struct survey *survey)
{
    strlist_done(&survey->strangers);
    strlist_done(&survey->defaults);
    strlist_done(&survey->addresses);
    strlist_done(&survey->tcp_ports);
    strlist_done(&survey->routes);
    strlist_done(&survey->rules);
    strlist_done(&survey->own_rules);
    strlist_done(&survey->lines);
    json_decref(survey->status);
    json_decref(survey->members);
    json_decref(survey->machines);
    json_decref(survey->mirrors);
    *survey = (struct survey){.destination = survey->destination,
                              .dialed = survey->dialed,
                              .is_named = survey->is_named,
                              .is_untrusted = survey->is_untrusted};
}

const char *survey_name(const struct survey *survey)
{
    return *survey->hostname != '\0' ? survey->hostname : survey->destination;
}

static bool is_voter(const json_t *member)
{
    return streq(ctl_api_text(member, "role"), "voter");
}

bool survey_is_foreign(const struct survey *host, const char *id)
{
    return !host->is_named && id != NULL && *host->cluster != '\0' && !streq(host->cluster, id);
}

static bool is_heard(const struct survey *host, const char *id)
{
    return !survey_is_foreign(host, id) && !host->is_untrusted &&
           !ctl_api_flag(members_find(host->members, host->id), "untrusted");
}

static bool knows_members(const struct survey *host, const char *id)
{
    return host->members != NULL && *host->cluster != '\0' && is_heard(host, id);
}

/* By the list of members, because the other hosts confirm that. */
static int rank(const struct survey *host)
{
    const json_t *member = members_find(host->members, host->id);

    return is_voter(member) + ctl_api_flag(member, "leader");
}

const struct survey *survey_contact(const struct survey *hosts, size_t count, const char *id)
{
    const struct survey *best = NULL;

    for (size_t i = 0; i < count; i++)
        if (knows_members(&hosts[i], id) && (best == NULL || rank(&hosts[i]) > rank(best)))
            best = &hosts[i];
    return best;
}

static bool lists(const struct survey *host, const json_t *member)
{
    JSON_FOREACH (own, json_object_get(host->members, "members"))
        if (streq(ctl_api_text(own, "machineID"), ctl_api_text(member, "machineID")) &&
            streq(ctl_api_text(own, "address"), ctl_api_text(member, "address")) &&
            is_voter(own) == is_voter(member) &&
            ctl_api_flag(own, "untrusted") == ctl_api_flag(member, "untrusted") &&
            ctl_api_flag(own, "leader") == ctl_api_flag(member, "leader"))
            return true;
    return false;
}

static bool confirms(const struct survey *host, const struct survey *other)
{
    JSON_FOREACH (member, json_object_get(other->members, "members"))
        if (!lists(host, member))
            return false;
    return streq(host->cluster, other->cluster);
}

const struct survey *survey_dissenter(const struct survey *hosts, size_t count, const char *id)
{
    const struct survey *contact = survey_contact(hosts, count, id);

    for (size_t i = 0; i < count && contact != NULL; i++)
        if (knows_members(&hosts[i], id) && !(confirms(&hosts[i], contact) && confirms(contact, &hosts[i])))
            return &hosts[i];
    return NULL;
}

const struct survey *survey_missing_witness(const struct survey *hosts, size_t count, const char *id)
{
    const struct survey *contact = survey_contact(hosts, count, id), *missing = NULL;

    for (const struct survey *host = hosts; host < hosts + count && contact != NULL; host++) {
        if (streq(host->id, contact->id) || !is_heard(host, id))
            continue;
        if (knows_members(host, id))
            return NULL;
        if ((host->has_data || !host->responds) && (host->is_named || !contact->is_named))
            missing = missing ?: host;
    }
    return missing;
}

const json_t *members_find(const json_t *members, const char *machine_id)
{
    return ctl_api_find(json_object_get(members, "members"), "machineID", machine_id);
}

bool member_is_machine(const json_t *member)
{
    return ctl_api_text(member, "machineID")[0] != '\0';
}

json_t *members_machines(const json_t *members)
{
    json_t *machines = json_object();

    JSON_FOREACH (member, json_object_get(members, "members"))
        if (member_is_machine(member))
            json_object_set(machines, ctl_api_text(member, "machineID"), (json_t *)member);
    return machines;
}

char *member_host(const json_t *member)
{
    const char *address = ctl_api_text(member, "address");

    return *address == '[' ? xstrndup(address + 1, strcspn(address + 1, "]"))
                           : xstrndup(address, strcspn(address, ":"));
}

static bool works(const json_t *member)
{
    return streq(ctl_api_text(member, "state"), "ready") && !ctl_api_flag(member, "unreachable");
}

static bool may_vote(const json_t *member)
{
    return !ctl_api_flag(member, "untrusted") && !ctl_api_flag(member, "leaving") &&
           !streq(ctl_api_text(member, "preference"), "never") &&
           !streq(ctl_api_text(member, "state"), "lost");
}

struct votes members_count_votes(const json_t *members)
{
    struct votes votes = {0};

    JSON_FOREACH (member, json_object_get(members, "members")) {
        votes.present += is_voter(member);
        votes.working += is_voter(member) && works(member);
        votes.expected +=
            votes.expected < ctl_api_count(members, "voters") && (is_voter(member) || may_vote(member));
    }
    votes.expected -= votes.expected > 0 && votes.expected % 2 == 0;
    return votes;
}

bool members_need(const json_t *members, const char *machine_id)
{
    const json_t *member = members_find(members, machine_id);
    const struct votes votes = members_count_votes(members);

    return is_voter(member) && works(member) && votes.working - 1 <= votes.present / 2;
}
