/* SPDX-License-Identifier: Apache-2.0 */
/* The context of every verb: the options, the connection, and reads that several verbs share. */
#pragma once

#include <jansson.h>
#include <stdbool.h>

#include "base/err.h"
#include "fleetctl/client/api.h"
#include "fleetctl/files/read_meter.h"
#include "fleetctl/options.h"
#include "units/selector.h"

/* The exit codes of systemctl(1). */
enum ctl_exit {
    CTL_EXIT_DONE = 0,
    CTL_EXIT_FAILED = 1,
    CTL_EXIT_USAGE = 2,
    CTL_EXIT_NOT_ACTIVE = 3,
    CTL_EXIT_NO_UNIT = 4,
    /* A unit may run on a machine that cannot be reached. systemctl has no such code. */
    CTL_EXIT_UNKNOWN = 5,
    CTL_EXIT_INTERRUPTED = 130, /* 128 and SIGINT, as in shells. */
};

struct ctl {
    struct ctl_options options;
    struct selector selector; /* What the options --label say; empty without them. */
    struct ctl_api *api;      /* NULL for a verb that works offline. */
    bool stale;               /* Without a leader: one host answers from its own registry. */
    bool is_first_fleet_verb; /* Its output in a pipe must stay as it is. */
    json_t *hostnames;        /* Host name -> how many of 'machines' have it. */
    json_t *machines;         /* Machine id -> machine; NULL: not read yet. */
    json_t *removed_machines; /* The same for ctl_removed_machines(). */
    json_t *applications;     /* Argument -> the application that it names; NULL: none does. */
    struct read_meter read_meter;
    struct builds *builds;   /* See builds/builds.h. */
    json_t *results;         /* See wait/results.h; NULL: the verb has no use for them. */
    struct board *board;     /* See wait/board.h; NULL: the command is not waiting for its goals. */
    json_t *urls_before;     /* URL -> its probe before the change (wait/url_probe.h); NULL: not known. */
    uint64_t wait_begin_ms;  /* --deadline counts from then; 0: from the beginning of each wait. */
    struct strlist uploaded; /* The SHA-256 of each large file that the file store has lacked. */
};

void ctl_done(struct ctl *ctl);

/* Reads one object. Without a leader prints a warning once, and reads this host's registry instead. 'path'
 * may have a query. Fails like ctl_api_call(). */
int ctl_read(struct ctl *ctl, const char *path, json_t **ret, struct err *err);

/* Reads all pages of GET 'resource', and returns the items at 'key' as one array. 'may_be_stale': without
 * a leader, does the same as ctl_read(); otherwise that is -EAGAIN. */
int ctl_read_all(struct ctl *ctl, const char *resource, const char *key, bool may_be_stale, json_t **ret,
                 struct err *err);

/* The same without keeping the items: 'take' gets the array of each page, which may be NULL. 'is_first': the
 * reading begins, or begins again, and earlier pages do not count. 'take' may call the API. */
typedef void ctl_page_fn(const json_t *items, bool is_first, void *data);
int ctl_read_pages(struct ctl *ctl, const char *resource, const char *key, bool may_be_stale,
                   ctl_page_fn *take, void *data, struct err *err);

/* Like ctl_read_all() from the leader, but returns NULL if further pages follow 'max' items. */
int ctl_read_short(struct ctl *ctl, const char *resource, const char *key, size_t max, json_t **ret,
                   struct err *err);

/* Returns a machine's legend (tests/COMPATIBILITY.md §1.6.1): "1234abcd.../10.0.0.1"; with --full the whole
 * id; without the address if 'ip' is "". The caller owns it. */
char *ctl_id_legend(const struct ctl *ctl, const char *machine_id, const char *ip);

/* Names a machine in a column: on a terminal by its host name, unless --full is given or another machine has
 * the same one; otherwise like ctl_id_legend(). The caller owns it. */
char *ctl_legend(struct ctl *ctl, const char *machine_id, const char *ip);

/* Names a machine in a sentence, also after its removal: "node2", or "node2 (1234abcd)" if another machine
 * has that name. It is ctl_id_legend() with --full, and if a command of the first fleet writes to a pipe.
 * 'ip' may be NULL. "" without an id. The caller owns it. */
char *ctl_machine_name(struct ctl *ctl, const char *machine_id, const char *ip);

/* Names a machine in a printed command: by its host name if that selects it, and otherwise by its id.
 * Borrowed. */
const char *ctl_machine_argument(struct ctl *ctl, const char *machine_id);

/* Returns the member with this id, as in GET /machines, or NULL. The first call reads all machines. */
const json_t *ctl_machine(struct ctl *ctl, const char *machine_id);

bool ctl_has_member_named(struct ctl *ctl, const char *hostname);

/* Returns the removed machines as an object, by their ids. The first call reads them. */
const json_t *ctl_removed_machines(struct ctl *ctl);

/* Return the host name of a member or a removed machine. If it is not known, they return "" and 'machine_id'.
 * Borrowed. */
const char *ctl_known_hostname(struct ctl *ctl, const char *machine_id);
const char *ctl_hostname(struct ctl *ctl, const char *machine_id);

/* Prints how many machines with a unit were not asked, if the API's 'answer' has their number. */
void ctl_note_left_out(const json_t *answer);

/* Prints 'err', after 'format' and ": " if it is not NULL. That the host belongs to no cluster needs no
 * context. Returns CTL_EXIT_FAILED. */
int ctl_fail(const struct err *err, int code, const char *format, ...) __attribute__((format(printf, 3, 4)));

/* Print a line on stderr, and return CTL_EXIT_FAILED or CTL_EXIT_USAGE. */
int ctl_error(const char *format, ...) __attribute__((format(printf, 1, 2)));
int ctl_usage(const char *format, ...) __attribute__((format(printf, 1, 2)));
