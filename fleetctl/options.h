/* SPDX-License-Identifier: Apache-2.0 */
/* The options of fleetctl: one table for all verbs. Values come from the command line and, for global
 * options, from the environment (FLEETCTL_ENDPOINT, ...). The command line wins; an empty variable counts
 * as unset. Options and arguments may be mixed, before and after the verb; "--" ends the options, and so does
 * the command of "run". A long
 * option may have one dash, as in Go's flag package, if its name is complete. The table of verbs lists the
 * options of each verb (verbs.h). */
#pragma once

#include <limits.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"
#include "base/str.h"

#define OPTIONS_ENDPOINT_DEFAULT        "unix:///run/fleet.sock"
#define OPTIONS_DRIVER                  "API" /* The first fleet had others. */
#define OPTIONS_REQUEST_TIMEOUT_DEFAULT 10000 /* ms */
#define OPTIONS_LINES_DEFAULT           10
#define OPTIONS_LINES_ALL               INT_MAX /* --lines=all */
#define OPTIONS_ROWS_MAX                256

/* A set of options is a list of names with blanks between them. "all:run" is --all with the help text of its
 * variant "run". "message:unlisted" is not in the help: the verb ignores it, or refuses it with advice. */
#define OPTIONS_APPLY "all-at-once force if-unchanged no-build prune pull regenerate update-credentials"
#define OPTIONS_RESTORE                                                                                      \
    "database into from before snapshot from-cluster lost undo allow-empty replace:restore machine:restore " \
    "allow-setuid dry-run"
#define OPTIONS_SHORT_HELP "endpoint tunnel request-timeout debug help version"
#define OPTIONS_GLOBAL                                                                       \
    OPTIONS_SHORT_HELP                                                                       \
    " cluster ca-file cert-file key-file ssh-username ssh-timeout strict-host-key-checking " \
    "known-hosts-file hostnames no-pager driver etcd-key-prefix experimental-api"

enum tristate {
    TRISTATE_UNSET,
    TRISTATE_NO,
    TRISTATE_YES,
};

enum output_mode {
    OUTPUT_TEXT,
    OUTPUT_JSON,
    OUTPUT_JSON_PRETTY,
    OUTPUT_SHORT, /* This and the following: for journals. */
    OUTPUT_SHORT_ISO,
    OUTPUT_SHORT_PRECISE,
    OUTPUT_SHORT_UNIX,
    OUTPUT_CAT,
};

/* Of "run"; the texts are NULL if they are not given. */
struct run_options {
    bool wait, pipe, keep, collect, same_dir;
    char *description, *slice, *uid, *gid, *nice, *working_directory, *like, *entrypoint;
    struct strlist environment; /* NAME or NAME=VALUE. */
    int times, parallel;        /* -1: not given. */
    const char *farewell; /* No option: replaces the message that a broken pipe has stopped the command. */
};

/* Of "restore", which passes them to a program. */
struct restore_options {
    struct strlist databases;
    char *into, *from, *before, *snapshot, *cluster, *undo;
    bool lost, allow_empty;
};

/* Of "events"; the texts are NULL if they are not given. */
struct events_options {
    struct strlist kinds;
    char *cursor_file, *after_cursor, *exec;
};

/* Of "dashboard"; the texts are NULL if they are not given. */
struct dashboard_options {
    char *listen, *origin;
    bool allow_changes;
};

/* Of "reboot", which shares --all, --cancel, --parallel and --until with other verbs. */
struct reboot_options {
    bool required, resume, allow_downtime;
};

struct setup_options {
    struct strlist packages, replace;
    char *network; /* NULL: not given. */
};

struct plan_options {
    struct strlist lose, drain;
    char *lose_any; /* A metadata key; "": each machine; NULL: not given. */
};

struct ctl_options {
    char *endpoint;
    char *fields; /* NULL: the verb's default. */
    char *driver;
    char *cluster;                         /* A remembered one; NULL: not given. */
    char *tunnel;                          /* NULL or "": none. */
    char *ca_file, *cert_file, *key_file;  /* NULL or "": none. */
    char *ssh_username, *known_hosts_file; /* NULL or "": by ssh's configuration. */
    enum tristate host_key_checking;
    uint64_t ssh_timeout_ms;               /* 0: by ssh's configuration. */
    int ssh_port;                          /* 0: by ssh's configuration. */
    char *machine;                         /* NULL: not given. */
    struct strlist machines;               /* Every --machine; 'machine' is the last one. */
    struct strlist units;                  /* --unit, -u */
    struct strlist labels;                 /* --label */
    char *since, *until, *grep, *priority; /* For journals; NULL: not given. */
    bool end;
    int past_run; /* The number of a run; -1: the last one, ...; 0: not given. */
    char *state;  /* For lists of units; NULL: not given. */
    bool failed, all;
    char *signal, *whom;       /* NULL: not given. */
    struct strlist properties; /* Each may be several names with commas. */
    bool value;
    struct strlist shared; /* Letters that several options share, each with its value, until
                              ctl_options_settle() is called. */
    enum output_mode output;
    bool has_journal_format; /* An --output has named one of journalctl's formats. */
    bool automatic;
    bool full, hostnames, no_legend, no_block, replace, follow, debug, help, version, forward_agent, quiet,
        verify;
    int lines; /* For journals. */
    /* 0: the default deadline; negative: none; N: 2N seconds (tests/COMPATIBILITY.md §1.6.1). */
    int block_attempts;
    char *ttl, *revoke, *token_file, *role, *file; /* NULL: not given. */
    int uses, voters;                              /* 0: not given. */
    bool list, force, show_status, cancel;
    bool dry_run, at_once, prune, pull, no_build, purge, fatal_warnings;
    char *message, *if_unchanged, *as, *tag; /* NULL: not given. */
    int to;                                  /* A revision; 0: not given. */
    int release;                             /* Its number; 0: not given. */
    struct strlist revisions;                /* --revision */
    bool generated;
    bool regenerate, update_credentials; /* For a Compose file. */
    int max_moves;                       /* 0: not given. */
    bool once;                           /* This and the next two: for top. */
    int iterations;                      /* 0: not given. */
    uint64_t delay_ms;                   /* 0: not given. */
    struct strlist only_on, readmit;     /* Each may be several machines with commas. */
    bool no_restart, only_new, with_credentials;
    struct run_options run;
    struct events_options events;
    struct dashboard_options dashboard;
    struct reboot_options reboot;
    struct plan_options plan;
    struct restore_options restore;
    struct setup_options setup;
    char *severity; /* This and the next one: for notify. */
    bool clear;
    bool with_state;                          /* For drain and rollback. */
    const char *kept;                         /* For move. */
    bool empty, copied, mirror, allow_setuid; /* For move. */
    char *what;                               /* For clean; NULL: not given. */
    struct strlist users;                     /* For events and exec. */
    struct strlist publish;                   /* For convert. */
    char *compose;                            /* For set-credential; NULL: not given. */
    bool tty, interactive;                    /* For exec. */
    bool apply, prepare;                      /* For import. */
    bool now, install;                        /* For add, and for apply. */
    uint64_t request_timeout_ms;
    uint64_t deadline_ms;         /* 0: see block_attempts. */
    bool given[OPTIONS_ROWS_MAX]; /* The rows of the options on the command line. */
    struct strlist avoided;       /* No option: words that name machines through which no request may go. */
    struct strlist args;          /* The verb and its arguments. */
};

/* Sets 'o' from the defaults, then the environment, then the command line. Fails with -EINVAL and a text
 * for the first error. An error in the environment is only a warning. Call ctl_options_done() in any case. */
int ctl_options_parse(struct ctl_options *o, int argc, char **argv, struct err *err);
void ctl_options_done(struct ctl_options *o);

/* -p means --priority for one verb, and --property for another; -n means --lines or --iterations. Gives their
 * values to the options in the set 'allowed'. To be called once, when the verb is known. */
int ctl_options_settle(struct ctl_options *o, const char *allowed, struct err *err);

/* Prints the options in the set 'names', one on each line, indented by a tab. */
void ctl_options_print_help(const char *names);

/* Returns the first option of the set 'names' that is on the command line, or NULL. */
const char *ctl_options_given(const struct ctl_options *o, const char *names);

/* Returns the first option on the command line that is neither global nor in the set 'allowed', or NULL. */
const char *ctl_options_wrong(const struct ctl_options *o, const char *allowed);

/* Adds the switches and text options of the command line to 'words', for the command that follows a dry run:
 * without --dry-run and --if-unchanged. */
void ctl_options_repeat(const struct ctl_options *o, struct strlist *words);

/* Adds the switches, texts and lists of the set 'names' that are on the command line to 'words'. */
void ctl_options_pass(const struct ctl_options *o, const char *names, struct strlist *words);
