/* SPDX-License-Identifier: Apache-2.0 */
/* The verbs: one table in verbs.c, and one file for each verb or group of verbs (verb-*.c). A new verb
 * needs a row in the table, a line below, and a file. */
#pragma once

#include <stdbool.h>
#include <stddef.h>

#include "base/err.h"
#include "fleetctl/applications/arguments.h"
#include "fleetctl/ctl.h"
#include "fleetctl/output/listing.h"

/* Carries the verb out, prints its results, and returns an enum ctl_exit. 'args' are the words after the
 * verb; their number is checked. */
typedef int verb_run(struct ctl *ctl, const struct strlist *args);

/* The parts of the list in "fleetctl help". */
enum verb_group {
    VERBS_APPLICATIONS,
    VERBS_UNITS,
    VERBS_DATA,
    VERBS_UPDATES,
    VERBS_CREDENTIALS,
    VERBS_JOBS,
    VERBS_SERVICES,
    VERBS_MACHINES,
    VERBS_CLUSTER,
    VERBS_OWN,
    VERB_GROUP_COUNT,
};

#define VERB_FIELDS "{fields}"

struct verb {
    const char *name;
    enum verb_group group;
    const char *args;    /* For people: "UNIT...". */
    const char *summary; /* One line. */
    const char *detail;  /* Help's DESCRIPTION; NULL: the summary. */
    size_t args_min, args_max;
    /* The error for fewer arguments than args_min; NULL: a general text. */
    const char *missing;
    const char *options;           /* A set (options.h), without the global ones. */
    bool offline;                  /* The verb needs no fleetd. */
    enum application_use use;      /* Of a verb that takes patterns of units. */
    verb_run *run;                 /* NULL: the verb is help, or only shows its 'listing'. */
    const struct listing *listing; /* Its fields replace VERB_FIELDS in 'detail'; NULL: it prints no list. */
    const char *examples[2];       /* Command lines without "fleetctl", or NULL. */
};

extern const struct verb verbs[];
extern const size_t verb_count;

/* Finds the verb with this name, or the only one that begins with it, or the only one of the first fleet
 * that does. Otherwise returns NULL and a text. */
const struct verb *verb_find(const char *word, struct err *err);

/* Prints the one screen that "fleetctl" shows without a command. Returns an enum ctl_exit. */
int verbs_introduce(void);

verb_run verb_add;
verb_run verb_apply;
verb_run verb_backup;
verb_run verb_cat;
verb_run verb_check_host;
verb_run verb_clean;
verb_run verb_client_cert;
verb_run verb_confirm_lost;
verb_run verb_convert;
verb_run verb_cordon;
verb_run verb_dashboard;
verb_run verb_demote;
verb_run verb_destroy;
verb_run verb_diff;
verb_run verb_drain;
verb_run verb_events;
verb_run verb_exec;
verb_run verb_port_forward;
verb_run verb_explain;
verb_run verb_fd_forward;
verb_run verb_help;
verb_run verb_history;
verb_run verb_import;
verb_run verb_init;
verb_run verb_is_active;
verb_run verb_is_failed;
verb_run verb_is_system_running;
verb_run verb_join;
verb_run verb_join_token;
verb_run verb_journal;
verb_run verb_kill;
verb_run verb_leave;
verb_run verb_list_applications;
verb_run verb_list_backups;
verb_run verb_list_data;
verb_run verb_list_machines;
verb_run verb_list_members;
verb_run verb_list_reboots;
verb_run verb_list_releases;
verb_run verb_list_runs;
verb_run verb_list_services;
verb_run verb_list_timers;
verb_run verb_list_unit_files;
verb_run verb_list_units;
verb_run verb_load;
verb_run verb_move;
verb_run verb_notify;
verb_run verb_pause;
verb_run verb_plan;
verb_run verb_promote;
verb_run verb_rebalance;
verb_run verb_reboot;
verb_run verb_release;
verb_run verb_reload;
verb_run verb_remove_credential;
verb_run verb_remove_machine;
verb_run verb_reset_failed;
verb_run verb_resolve;
verb_run verb_restart;
verb_run verb_restore;
verb_run verb_resume;
verb_run verb_revoke_client_cert;
verb_run verb_rollback;
verb_run verb_run_command;
verb_run verb_scale;
verb_run verb_set;
verb_run verb_rotate_authority;
verb_run verb_set_credential;
verb_run verb_setup;
verb_run verb_show;
verb_run verb_ssh;
verb_run verb_start;
verb_run verb_status;
verb_run verb_stop;
verb_run verb_submit;
verb_run verb_top;
verb_run verb_transfer_leadership;
verb_run verb_try_restart;
verb_run verb_uncordon;
verb_run verb_unload;
verb_run verb_verify;
verb_run verb_version;

extern const struct listing backups_listing, data_listing, mirrors_listing, notices_listing;
extern const struct listing addons_listing, releases_listing;
extern const struct listing applications_listing, client_certs_listing, credentials_listing,
    join_tokens_listing, machines_listing, members_listing, reboots_listing, revisions_listing,
    rollouts_listing, runs_listing, services_listing, settings_listing, timers_listing, unit_files_listing,
    units_listing;
