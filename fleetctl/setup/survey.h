/* SPDX-License-Identifier: Apache-2.0 */
/* What a host reports about itself and its cluster: the lines KEY=VALUE of step_survey in host.sh. Pure. */
#pragma once

#include <jansson.h>

#include "base/str.h"
#include "fleetctl/setup/dialed.h"

/* A text that the host has not reported is "". */
struct survey {
    const char *destination;
    struct dialed dialed;
    bool is_named;     /* On the command line. The other hosts are remembered. */
    bool is_untrusted; /* It is remembered as such, and not named. */
    bool responds;

    const char *id, *hostname, *arch, *systemd;
    const char *systems;    /* As for program_package(). */
    const char *missing;    /* The packages that a new host would get. */
    const char *configured; /* public_ip of fleet.conf. */
    const char *format;     /* Of the installed fleet: "tarball", or words such as "an RPM". */
    const char *version, *build;
    const char *outsider;     /* The user of the login, if it cannot use fleetd's socket. */
    const char *firewall;     /* "ufw", "firewalld" or "iptables". */
    const char *outer;        /* default_outer_ipv4 of fleet.conf. */
    const char *outer_file;   /* A drop-in that sets it, and overrides that of setup. */
    bool has_own_outer;       /* The metadata in its fleet.conf has outer_ipv4. */
    bool forgets_rules;       /* No known file keeps its firewall's rules for the next boot. */
    bool refuses_ipv6;        /* By rules of ip6tables that neither ufw nor firewalld has made. */
    const char *cluster;      /* Its ID. */
    bool has_data;            /* Of a cluster. */
    bool is_unfinished;       /* An installation or upgrade has not ended. */
    bool is_unconfigured;     /* It has created a cluster, but not its settings. */
    struct strlist defaults;  /* The addresses of the default route's interface. */
    struct strlist tcp_ports; /* On which it listens. */
    struct strlist strangers; /* Ports such as "80/tcp" at which visitors would reach other programs. */
    struct strlist addresses, routes, rules, own_rules;
    json_t *status;   /* GET /status; NULL: fleetd does not respond. */
    json_t *members;  /* GET /members; NULL: the host reaches no leader, or may not read it. */
    json_t *machines; /* Of list-machines. */
    json_t *mirrors;  /* Of list-mirrors, if a machine is lost. */

    struct strlist lines; /* Owns the texts. */
};

/* Replaces all but the first four members. 'text' NULL: the host has not responded. */
void survey_parse(struct survey *survey, const char *text);
void survey_done(struct survey *survey);

/* The host name, or the destination if there is none. */
const char *survey_name(const struct survey *survey);

/* Whether a host that is not named belongs to another cluster than 'id', the remembered one or NULL. The next
 * three functions ignore such a host, and an untrusted one. */
bool survey_is_foreign(const struct survey *host, const char *id);

/* The member that knows most about the cluster, if possible the leader. NULL: none reaches a leader. */
const struct survey *survey_contact(const struct survey *hosts, size_t count, const char *id);

/* A host that reports other members, addresses, roles or another leader than the contact; NULL: none. The
 * contact decides which cluster new hosts join, so it must not be used while there is one. */
const struct survey *survey_dissenter(const struct survey *hosts, size_t count, const char *id);

/* If only the contact reports the members: a host that may be a member, and should confirm them. NULL: there
 * is none, or the user vouches for the contact by naming no other member. */
const struct survey *survey_missing_witness(const struct survey *hosts, size_t count, const char *id);

/* The following functions take the response of GET /members, or an item of it. */

/* NULL: the machine is no member. */
const json_t *members_find(const json_t *members, const char *machine_id);

/* The members also include Raft's servers without a machine, such as one that was just removed. */
bool member_is_machine(const json_t *member);

/* Returns the members that are machines as an object, by their ids. The caller owns it. */
json_t *members_machines(const json_t *members);

/* The IP address or name without its port. The caller owns it. */
char *member_host(const json_t *member);

struct votes {
    size_t present, working, expected;
};
struct votes members_count_votes(const json_t *members);

/* Whether the working voters are no majority while this machine's fleetd restarts. */
bool members_need(const json_t *members, const char *machine_id);
