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
#define OPTIONS_ROWS_MAX                160

/* Bits for struct verb's 'options' and struct ctl_options' 'used'. */
enum option_bit {
    OPTION_FULL = 1ull << 0,
    OPTION_NO_LEGEND = 1ull << 1,
    OPTION_FIELDS = 1ull << 2,
    OPTION_OUTPUT = 1ull << 3,
    OPTION_NO_BLOCK = 1ull << 4,
    OPTION_BLOCK_ATTEMPTS = 1ull << 5,
    OPTION_REPLACE = 1ull << 6,
    OPTION_SIGN = 1ull << 7, /* Without effect; scripts for the first fleet use it. */
    OPTION_GLOBAL = 1ull << 8,
    OPTION_JOIN_TOKEN = 1ull << 9, /* Only join-token. */
    OPTION_JOIN = 1ull << 10,      /* Only join. */
    OPTION_INIT = 1ull << 11,      /* Only init. */
    OPTION_FORCE = 1ull << 12,
    OPTION_ROTATE = 1ull << 13,      /* Only rotate-authority. */
    OPTION_CLIENT_CERT = 1ull << 14, /* Only client-cert. */
    OPTION_TTL = 1ull << 15,
    OPTION_LINES = 1ull << 16,
    OPTION_FOLLOW = 1ull << 17,
    OPTION_FORMAT = 1ull << 18, /* --output with one of journalctl's formats. */
    OPTION_SUDO = 1ull << 19,   /* Without effect: no command runs on a host. */
    OPTION_AUTOMATIC = 1ull << 20,
    OPTION_VERIFY = 1ull << 29,
    OPTION_DEADLINE = 1ull << 30,
    OPTION_MACHINE = 1ull << 22,
    OPTION_UNIT = 1ull << 23,
    OPTION_FORWARD_AGENT = 1ull << 24,
    OPTION_SSH_PORT = 1ull << 25,
    OPTION_QUIET = 1ull << 26,
    OPTION_REMOTE = 1ull << 27,                        /* Global options that the short help leaves out. */
    OPTION_EVERYWHERE = OPTION_GLOBAL | OPTION_REMOTE, /* All global options. */
    OPTION_SEARCH = 1ull << 32,                        /* They choose journal entries: --since, --grep, ... */
    OPTION_STATES = 1ull << 33,   /* They choose units of a list: --state, --failed, --all. */
    OPTION_SIGNAL = 1ull << 34,   /* Only kill. */
    OPTION_PROPERTY = 1ull << 35, /* Only show. */
    OPTION_DRY_RUN = 1ull << 36,
    OPTION_APPLY = 1ull << 37, /* Only apply. */
    OPTION_MESSAGE = 1ull << 38,
    OPTION_AT_ONCE = 1ull << 39,
    OPTION_TO = 1ull << 40,  /* Only rollback. */
    OPTION_TOP = 1ull << 41, /* Only top. */
    OPTION_LABEL = 1ull << 42,
    OPTION_MAX_MOVES = 1ull << 43,
    OPTION_RUN = 1ull << 44, /* Only run. */
    OPTION_VALUE = 1ull << 45,
    OPTION_PAST_RUN = 1ull << 46,       /* Only journal. */
    OPTION_FATAL_WARNINGS = 1ull << 47, /* Only verify. */
    OPTION_WAIT_RUNNING = 1ull << 49,   /* Only is-system-running. */
    OPTION_REVISION = 1ull << 50,
    OPTION_GENERATED = 1ull << 51,        /* Only cat. */
    OPTION_DASHBOARD = 1ull << 55,        /* Only dashboard. */
    OPTION_REBOOT = 1ull << 48,           /* Only reboot. */
    OPTION_PLAN = 1ull << 56,             /* Only plan. */
    OPTION_CREDENTIAL = 1ull << 57,       /* Only set-credential. */
    OPTION_WITH_CREDENTIALS = 1ull << 58, /* Only backup. */
    OPTION_EVENTS = 1ull << 60,           /* Only events. */
    OPTION_MOVE = 1ull << 61,             /* Only move. */
    OPTION_WHAT = 1ull << 62,             /* Only clean. */
};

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
    char *description, *slice, *uid, *gid, *nice, *working_directory;
    struct strlist environment; /* NAME or NAME=VALUE. */
    int times, parallel;        /* -1: not given. */
};

/* Of "events"; the texts are NULL if they are not given. */
struct events_options {
    struct strlist kinds, users;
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

struct plan_options {
    struct strlist lose, drain;
    char *lose_any; /* A metadata key; "": each machine; NULL: not given. */
};

struct ctl_options {
    char *endpoint;
    char *fields; /* NULL: the verb's default. */
    char *driver;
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
    bool automatic;
    bool full, no_legend, no_block, replace, follow, debug, help, version, forward_agent, quiet, verify;
    int lines; /* For journals. */
    /* 0: the default deadline; negative: none; N: 2N seconds (tests/COMPATIBILITY.md §1.6.1). */
    int block_attempts;
    char *ttl, *revoke, *token_file, *role, *file; /* NULL: not given. */
    int uses, voters;                              /* 0: not given. */
    bool list, force, show_status, cancel;
    bool dry_run, at_once, prune, pull, fatal_warnings;
    char *message, *if_unchanged; /* NULL: not given. */
    int to;                       /* A revision; 0: not given. */
    struct strlist revisions;     /* --revision */
    bool generated;
    int max_moves;                   /* 0: not given. */
    bool once;                       /* This and the next two: for top. */
    int iterations;                  /* 0: not given. */
    uint64_t delay_ms;               /* 0: not given. */
    struct strlist only_on, readmit; /* Each may be several machines with commas. */
    bool no_restart, with_credentials;
    struct run_options run;
    struct events_options events;
    struct dashboard_options dashboard;
    struct reboot_options reboot;
    struct plan_options plan;
    bool empty, copied; /* For move. */
    char *what;         /* For clean; NULL: not given. */
    uint64_t request_timeout_ms;
    uint64_t deadline_ms;         /* 0: see block_attempts. */
    uint64_t used;                /* The bits of the options on the command line. */
    bool given[OPTIONS_ROWS_MAX]; /* The rows of the options on the command line. */
    struct strlist args;          /* The verb and its arguments. */
};

/* Sets 'o' from the defaults, then the environment, then the command line. Fails with -EINVAL and a text
 * for the first error. An error in the environment is only a warning. Call ctl_options_done() in any case. */
int ctl_options_parse(struct ctl_options *o, int argc, char **argv, struct err *err);
void ctl_options_done(struct ctl_options *o);

/* -p means --priority for one verb, and --property for another; -n means --lines or --iterations. Gives their
 * values to the options in the set 'allowed'. To be called once, when the verb is known. */
int ctl_options_settle(struct ctl_options *o, uint64_t allowed, struct err *err);

/* Prints the options in the set 'bits', one on each line, indented by a tab. Leaves out the option
 * named 'except', which may be "". */
void ctl_options_print_help(uint64_t bits, const char *except);

/* Returns the first option on the command line that is not in the set 'allowed', or NULL. */
const char *ctl_options_wrong(const struct ctl_options *o, uint64_t allowed);

/* Adds the switches and text options of the command line to 'words', for the command that follows a dry run:
 * without --dry-run and --if-unchanged. */
void ctl_options_repeat(const struct ctl_options *o, struct strlist *words);
