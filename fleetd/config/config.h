/* SPDX-License-Identifier: Apache-2.0 */
/* The daemon's configuration: /etc/fleet/fleet.conf, then its drop-ins fleet.conf.d/NAME.conf in the order
 * of their names, then the environment variables FLEET_<KEY>. The last value wins. A missing key has its
 * default, also after a reload. syntax.h describes the files.
 *
 * At the start a mistake never stops the daemon: it is logged with file and line, and the previous value
 * stays. Only a file that was named on the command line and cannot be read is fatal. A reload is strict: a
 * mistake in a file refuses the whole reload (config_load_strict()). Unknown keys, keys of the first fleet
 * without a meaning, and keys inside a section are no mistakes: they are ignored, with a warning. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/err.h"
#include "base/str.h"
#include "pki/pki.h"

#define CONFIG_FILE_DEFAULT     CONFIG_DIR "/fleet.conf" /* "/etc/fleet/fleet.conf", see configure.ac. */
#define CONFIG_FILE_MAX         (1024u * 1024)           /* For one file, in bytes. */
#define CONFIG_DROPINS_MAX      256u
#define CONFIG_JOIN_MAX         64u /* Addresses in 'join'. */
#define CONFIG_MOVED_MAX        64u /* Pairs in 'cluster_moved'. */
#define CONFIG_AGENT_TTL_MIN_MS 2000u
#define CONFIG_AGENT_TTL_MAX_MS (3600u * 1000)
#define CONFIG_CPUS_MAX         4096u
#define CONFIG_DNS_LISTEN_MAX   16u        /* Addresses in 'dns_listen'. */
#define CONFIG_MEASURED         UINT64_MAX /* Of 'reserved_memory'. */
#define CONFIG_API_PORT         49153u     /* For an 'api_listen' without a port. */

struct config_label {
    char *key, *value;
};

/* Strings are never NULL. */
struct config {
    int verbosity;                 /* Above 0: debug messages. */
    char *public_ip;               /* An IP address; "": detect it (fleetd/machine/identity.h). */
    struct config_label *metadata; /* In the order of the file; each key once. */
    size_t metadata_count;
    char *default_outer_ipv4; /* For the metadata outer_ipv4; "": none. */
    unsigned token_limit;     /* Page size of the API, 1 to 65535. */
    bool disable_engine;      /* This host never leads. */
    bool drain_on_shutdown;   /* Units move to others before this host is shut down. */
    uint64_t memory;          /* For all programs of this host, in bytes; 0: what it has. */
    uint64_t reserved_memory; /* For everything that fleet does not place, in bytes; CONFIG_MEASURED. */
    unsigned cpus;            /* In percent of one CPU; 0: what the host has. */
    unsigned first_dynamic_port, last_dynamic_port;
    char *units_directory;
    bool systemd_user; /* Use the user's systemd instead of the system's. */
    uint64_t agent_ttl_ms;

    char *data_dir;
    char *files_directory;
    char *cluster_listen;                /* "host:port" or "[v6]:port", like all addresses. */
    char *cluster_address;               /* "": see config_cluster_address(). */
    struct strlist moved_from, moved_to; /* 'cluster_moved': pairs of an old and a new address. */
    bool bootstrap;
    struct strlist join;
    char *join_token, *join_token_file; /* "": none. */
    unsigned voters;                    /* 1, 3, 5 or 7. */
    char *api_listen;                   /* An IP address and a port; "": no remote API. */
    char *api_http_listen;              /* An IP address and a port, without TLS; "": none. */
    enum pki_role api_http_role;        /* The role of all clients at 'api_http_listen'. */
    struct strlist api_allowed_hosts;   /* Further names of this host, for listeners without TLS. */
    char *metrics_listen;               /* An IP address and a port, only for monitoring; "": none. */
    char *dns_listen;                   /* "IP:port,IP:port", for fleet-dns; "": nowhere. */
    char *api_socket;                   /* "": none. */
    char *api_socket_group;
    bool api_socket_others; /* Users outside that group may read. */
    bool insecure;
    unsigned feature_level; /* The level that this host registers: at most FEATURE_LEVEL. */
};

/* Loads the configuration, and logs warnings. 'file' NULL: CONFIG_FILE_DEFAULT, if it exists. Drop-ins are
 * in "<file>.d". Fails with a text if a named file cannot be read, is a directory, or is too large. The
 * caller frees 'ret' with config_done(). */
int config_load(const char *file, struct config *ret, struct err *err);

/* Does the same for a reload. Fails with -EBADMSG and the place of the first mistake if a file has one. */
int config_load_strict(const char *file, struct config *ret, struct err *err);

/* Describes one key. */
struct config_key {
    const char *name, *fallback; /* Its default as a text. */
    bool live;                   /* A reload applies it. Other keys need a restart. */
    bool secret;                 /* Its value must not be shown. */
};

const struct config_key *config_key(size_t index); /* NULL behind the last one. */
/* The keys of the first fleet that have no meaning now; NULL behind the last one. */
const char *config_old_key(size_t index);

/* Sets one value from a text. Fails with -ENOENT if there is no such key. On any failure the old value
 * stays. */
int config_set(struct config *config, const char *name, const char *text, struct err *err);

/* Returns the value as a text for config_set(). Equal values have equal texts. NULL: there is no such key.
 * The caller owns the text. */
char *config_get(const struct config *config, const char *name);

/* Sets all defaults, without files and environment. */
void config_init(struct config *config);
void config_done(struct config *config);

/* Returns the address for other daemons: 'cluster_address' or, without it, 'public_ip' (as detected) with
 * the port of 'cluster_listen'; "" if there is none. The caller owns it. */
char *config_cluster_address(const struct config *config, const char *public_ip);

/* The feature level that this host says it has: 'feature_level', but in a secure cluster at least the one
 * that security needs. */
unsigned config_feature_level(const struct config *config);

/* Checks that 'text' is "host:port", with a host name, an IPv4 address or an IPv6 address in brackets, and
 * a port from 1 to 65535. Otherwise fails with -EINVAL and a text that names it. */
int config_check_address(const char *text, struct err *err);

/* Adds addresses that another daemon has sent. Invalid ones, and those beyond RAFT_SERVERS_MAX in all, are
 * left out, because the list is written to a file that must be valid. */
void config_add_addresses(struct strlist *list, char *const *addresses, size_t count);
