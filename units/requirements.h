/* SPDX-License-Identifier: Apache-2.0 */
/* What a unit's [X-Fleet] section requires of its machine (tests/COMPATIBILITY.md, rows 2.4 and 2.5).
 * Values are split, specifiers are replaced for the unit's name, and deprecated spellings are turned into
 * the present ones. Plain data: constraints/ decides where a unit goes.
 *
 * With OnDisconnect=stop, at most one copy of the unit ever runs (docs/design/leases.md). The leader must
 * know how long the unit may take to stop, so that is read here, too: the unit's TimeoutStopSec=
 * (TimeoutSec=), or REQUIREMENTS_STOP_DEFAULT_MS.
 *
 * The limits bound what is kept and compared, whatever the input. Values beyond them are left out, and
 * 'too_large' makes requirements_check() refuse the unit. They count the text before specifiers are
 * replaced, and each '%' as the longest name, so the result is the same for a template and for all its
 * instances. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/cleanup.h"
#include "base/str.h"
#include "units/addon.h"
#include "units/credentials/uses.h"
#include "units/dependencies.h"
#include "units/file.h"
#include "units/grants.h"
#include "units/health/health.h"
#include "units/job.h"
#include "units/local_state/mirror.h"
#include "units/local_state/restore_point.h"
#include "units/local_state/rules.h"
#include "units/placement.h"
#include "units/prepare/rules.h"
#include "units/publish.h"
#include "units/quadlet/quadlet.h"
#include "units/reservation.h"
#include "units/service.h"
#include "units/time_to_serve.h"
#include "units/update_policy.h"

#define REQUIREMENTS_SIZE_MAX   (32 * 1024) /* The bytes of all values together. */
#define REQUIREMENTS_VALUES_MAX 1024        /* The number of values, after splitting. */
#define FAILURE_BURST_MAX       32          /* FailureLimitBurst= */
#define FAILURE_INTERVAL_MAX_MS (24u * 3600 * 1000)
#define REPLICAS_MAX            1000

/* For units with OnDisconnect=stop. */
#define REQUIREMENTS_STOP_DEFAULT_MS 10000
#define REQUIREMENTS_STOP_MAX_MS     300000

/* What the machine must have for 'key'. All keys must be met. */
struct requirements_metadata {
    char *key;
    struct strlist values, patterns; /* One of the values, or a value that one of the patterns matches; if
                                        there are any. */
    struct strlist excluded;         /* None of these. A machine without the key has none of them. */
};

/* When fleet has learned options without which an older version would place the unit wrongly. */
enum requirements_era {
    REQUIREMENTS_FIRST,
    REQUIREMENTS_PLACEMENT,    /* FEATURE_LEVEL_PLACEMENT */
    REQUIREMENTS_JOBS,         /* FEATURE_LEVEL_JOBS */
    REQUIREMENTS_NEEDED_JOBS,  /* FEATURE_LEVEL_NEEDED_JOBS */
    REQUIREMENTS_APPLICATIONS, /* FEATURE_LEVEL_APPLICATIONS */
    REQUIREMENTS_CONTAINERS,   /* FEATURE_LEVEL_CONTAINERS */
    REQUIREMENTS_NAMES,        /* FEATURE_LEVEL_NAMES */
    REQUIREMENTS_RELEASES,     /* FEATURE_LEVEL_RELEASES */
    REQUIREMENTS_REPLICATION,  /* FEATURE_LEVEL_REPLICATION */
    REQUIREMENTS_REACH,        /* FEATURE_LEVEL_REACH */
};

struct requirements_error {
    enum xfleet_option option;
    char *text; /* Names the option and the value, and says what is expected. */
};

struct requirements {
    bool has_machine_id;
    char *machine_id;                     /* Valid if has_machine_id; may be "", which no machine matches. */
    enum xfleet_option machine_id_option; /* The option that has set it. */
    struct strlist machine_of;            /* Exact unit names. */
    struct requirements_metadata *metadata; /* In the order of their first appearance. */
    size_t metadata_count, metadata_capacity;
    struct strlist conflicts; /* Glob patterns. */
    struct strlist replaces;  /* Glob patterns. */
    bool global;
    bool has_failure_limit;
    unsigned failure_burst; /* Valid if has_failure_limit: the failures on one machine that reach the limit;
                               0: no limit. */
    uint64_t failure_interval_ms; /* The time within which they count; 0: the cluster's setting applies. */
    uint64_t stop_ms;             /* With OnDisconnect=stop: how long the unit may take to stop, never 0. With
                                     OnDisconnect=keep: 0. */
    struct time_to_serve time_to_serve;
    uint64_t reboot_delay_ms; /* RebootDelaySec= */
    bool override_host_unit;  /* The unit may replace a host's own unit of the same name. */
    bool has_replicas;        /* Of a template: Replicas= is set. */
    unsigned replicas;
    struct update_policy update;
    struct strlist released_by; /* The clients that may release the container (quadlet/release.h). */
    struct placement_rules placement;
    struct reservation reservation;
    struct health_rules health;
    struct job_rules job;
    struct state_rules state;
    struct mirror_rules mirror;
    struct point_rules point;
    struct service_rules service;
    struct publish_rules publish;
    struct addon_rules addon;
    struct prepare_rules prepare;
    struct dependencies dependencies;
    struct credential_uses credentials;
    struct grants grants;
    struct quadlet *quadlet;   /* NULL: the unit is no Quadlet file. */
    char *activates;           /* Of a socket or path unit: the unit that it starts; NULL: it is none. */
    char *timer_starts;        /* Of a timer: the unit that it starts; NULL: it is none. */
    bool timer_persists;       /* It has Persistent=yes. */
    enum requirements_era era; /* Of its newest options. */
    /* The values of all options that restrict where a job fits (options.h), or NULL. Only for comparison. */
    char *restrictions;
    struct requirements_error *errors; /* The first invalid value of each option, in the order of the file. */
    size_t error_count, error_capacity;
    const struct notation *notation; /* That of the file. */
    bool too_large;
    unsigned further_owners; /* requirements_ref() */
};

/* Reads the requirements of 'file' with specifiers replaced for the unit 'name', or, if 'name' is NULL, as
 * they stand. Cannot fail: values that the first fleet ignored are ignored. The caller owns the result. */
struct requirements *requirements_new(const struct unit_file *file, const char *name);
/* Adds an owner. The last one's requirements_free() frees them. */
struct requirements *requirements_ref(const struct requirements *r);
void requirements_free(struct requirements *r);
DEFINE_FREEP(struct requirements, requirements)

/* Whether two files mean the same to systemd: they differ at most in [X-Fleet]. */
bool requirements_only_differ(const struct unit_file *a, const struct unit_file *b);

/* Refuses requirements that no machine can ever meet, with -EINVAL and the first fleet's text
 * (tests/COMPATIBILITY.md, row 2.5), and invalid values of the options that fleet 2 has added. Returns
 * -E2BIG if a limit is exceeded. For new and replaced units alike; 'r' was read without a name. */
int requirements_check(const struct requirements *r, struct err *err);

/* Refuses names for which OnDisconnect=stop cannot work, because systemd would apply the unit's drop-in to
 * other units, too, or could not have it: -EINVAL. */
int requirements_check_leased_name(const char *name, struct err *err);

/* Whether two copies of the unit 'name' may run on one machine for a moment. */
bool requirements_allow_second_copy(const struct requirements *r, const char *name);

/* Whether a machine with this value of the key fits. 'value' is NULL if the machine has no such key. */
bool requirements_metadata_allows(const struct requirements_metadata *wanted, const char *value);

/* Matches a whole unit name like Go's path.Match (tests/COMPATIBILITY.md, row 2.4): '*' (anything but '/'),
 * '?', classes, and escapes with '\'. An invalid pattern matches nothing. Takes at most strlen(pattern) *
 * strlen(name) steps. */
bool requirements_glob(const char *pattern, const char *name);
bool requirements_glob_any(const struct strlist *patterns, const char *name); /* One of them matches. */
bool requirements_glob_is_valid(const char *pattern);
