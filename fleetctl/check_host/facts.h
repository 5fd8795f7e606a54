/* SPDX-License-Identifier: Apache-2.0 */
/* What "fleetctl check-host" knows of this host. Gathering the facts judges nothing, and leaves nothing
 * behind. */
#pragma once

#include <net/if.h>
#include <netinet/in.h>
#include <stdint.h>

#include "fleetctl/check_host/container.h"
#include "fleetctl/check_host/firewall.h"
#include "fleetctl/check_host/member.h"
#include "fleetctl/ctl.h"

/* What another program has said. */
struct tool_output {
    bool is_missing;
    char *text;  /* NULL: it is missing, or has failed. */
    char *error; /* Why it has failed; NULL: it has not. */
};

/* The file system of a directory, or of its nearest parent that exists. */
struct disk_facts {
    const char *path; /* Borrowed from the configuration. */
    bool is_known, is_read_only, is_noexec, is_volatile, lacks_inodes;
    bool lacks_program_label; /* SELinux enforces, and the directory exists without the type bin_t. */
    uint64_t free_bytes, all_bytes;
};

enum names_state { NAMES_UNASKED, NAMES_NO_SERVER, NAMES_NO_ANSWER, NAMES_ONLY_AT_SERVER, NAMES_RESOLVED };

struct host_facts {
    bool is_root, runs_systemd;
    struct tool_output systemd, quadlet, nft; /* The versions of the first two, and the ruleset. */
    bool has_podman, has_rsync, is_forwarding_off;
    bool tracks_strictly; /* The kernel tracks a TCP connection only from its SYN. */
    char *controllers;    /* Of cgroup v2; NULL: the host does not use it. */
    char *machine_id;     /* The content of its file; NULL: there is none. */
    bool is_id_volatile, is_clock_synchronized;
    char hostname[256];
    char *namesake; /* The host name of another machine with the same DNS name; NULL: none is known. */

    json_t *status;     /* GET /status of this host's fleetd; NULL: it does not answer. */
    char *status_error; /* Why not. */
    json_t *config; /* "config" of that status, or else what "fleetd --show-host" prints; NULL: unknown. */
    char *config_error;
    char ip[INET6_ADDRSTRLEN], interface[IF_NAMESIZE]; /* At which other machines connect; "": unknown. */
    struct disk_facts data, files;

    json_t *ports;     /* GET /port-checks of this machine; NULL: no other machine has tried them. */
    char *ports_error; /* Why not. */
    int64_t ahead_ms;  /* With 'ports': how far this clock is ahead of that machine's, at least. */

    struct container_trial trial;
    struct member_facts member;
    struct firewall firewall;
    json_t *containers; /* The output of "podman ps --format=json"; NULL: there is none. */
    json_t *networks;   /* The same of "podman network ls". */
    char *name;         /* This machine's DNS name; NULL with NAMES_UNASKED. */
    enum names_state names;
};

/* 'member' is the address that the user has named, or NULL. */
void host_facts_gather(struct ctl *ctl, const char *member, struct host_facts *ret);
void host_facts_done(struct host_facts *facts);
