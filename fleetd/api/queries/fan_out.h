/* SPDX-License-Identifier: Apache-2.0 */
/* Passes a client's request on to the hosts that have its units, and answers when they have: a question about
 * units or their journals, or an order. All hosts are asked at once, and each host once, about all of its
 * units. A request that follows a journal is answered as soon as one host has new entries.
 *
 * The answer names hosts that have not answered, with the reason. Answers of hosts are not trusted: their
 * sizes and types are checked, and all else is only passed on. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <jansson.h>

#include "fleetd/api/queries/ask.h"
#include "fleetd/api/queries/followed_units.h"
#include "fleetd/api/queries/past_machines.h"
#include "fleetd/api/request.h"
#include "fleetd/api/units/launch.h"

struct api_hosts;

/* A run of a unit, whose journal is asked for instead of the unit's. */
struct asked_run {
    const char *unit; /* Borrowed from api_hosts.units. */
    char machine_id[MACHINE_ID_SIZE];
    uint8_t invocation[INVOCATION_SIZE];
};

/* A host that has one of the units. */
struct asked_host {
    struct api_hosts *hosts;
    char machine_id[MACHINE_ID_SIZE];
    /* The units that the host has, and after these 'present' ones those of which it has only ended runs;
     * borrowed from api_hosts.units. */
    char **units;
    size_t unit_count, unit_capacity, present;
    Fleet__JournalSearch search; /* With the runs. */
    ProtobufCBinaryData *invocations;
    struct api_ask *ask; /* The open query, or NULL. */
    const char *from;    /* Where the host's journal is read on; "": from its end. Borrowed from 'cursors'. */
    json_t *answer;      /* NULL: none. */
    char *error;         /* Why there is no answer; NULL: none is missing. */
    bool is_over_budget; /* That is the reason: a later request can get the answer. */
};

struct api_hosts {
    struct api_request *request;
    Fleet__HostRequest question; /* Without the parts that differ from host to host. */
    Fleet__JournalSearch search;
    json_t *body; /* 'question' and 'search' borrow from it. */
    struct strlist properties;
    struct strlist units;
    char *volume;                   /* The state directory of the parameter "volume"; NULL: there is none. */
    struct followed_units followed; /* They are added to 'units'. */
    struct past_machines past;      /* With the parameter past=yes. */
    /* A machine without a cursor is read from this time on; 0: only its last entries are. */
    uint64_t follow_since_usec;
    uint64_t asked_wall_ms; /* When the request arrived, by the leader's clock. */
    int64_t run; /* The run that the client wants: its number; or -1, the last one, ...; 0: none. */
    struct asked_run *runs; /* See run_journals.h. */
    size_t run_count, run_capacity;
    char run_machine_id[MACHINE_ID_SIZE]; /* The machine of a run that is read by its times; "": none. */
    struct strlist left;                  /* Units for another request, because too many hosts have them. */
    bool several;                         /* The request names several units. */
    json_t *(*answer_json)(const struct api_hosts *hosts);
    struct asked_host *asked;
    size_t count, capacity, pending;
    uint32_t max_bytes;     /* Of one host's answer. */
    uint64_t due_ms;        /* When to answer although a host could not be asked; UINT64_MAX: all could. */
    size_t left_out;        /* At least so many hosts have a unit and are not asked. */
    struct strlist cursors; /* The client's places in the journals: machine id, place, machine id, place... */
    bool asking;            /* Questions are being sent: answers wait for the last one. */
    bool follows;           /* The request follows a journal: it is in the list API_FOLLOWERS. */
    /* The request follows the output of jobs (output.h). It also waits while no host has them, and reads on
     * where they have run. */
    bool output;
    struct api_launch launch; /* Of these jobs. Borrows from 'body'. */
    uint64_t begin_ms;        /* The hosts are asked from then on; 0: at once. */
    struct strlist ended;     /* The jobs of which the answer has all output. */
};

/* Makes it the request's data (request->work). 'answer_json' returns the request's answer. */
struct api_hosts *api_hosts_new(struct api_request *request, Fleet__HostQuestion question,
                                json_t *(*answer_json)(const struct api_hosts *hosts));

/* Waits for new entries, for what is left of 'wait_ms'. To be called before api_hosts_ask(). */
void api_hosts_follow(struct api_hosts *hosts, uint64_t wait_ms);

/* Asks the hosts that have one of the units, and answers the request when they have answered. */
void api_hosts_ask(struct api_hosts *hosts);

/* The same after 'delay_ms', for a request that follows, unless api_hosts_ask_finally() comes before. */
void api_hosts_ask_later(struct api_hosts *hosts, uint64_t delay_ms);

/* Forgets all questions, and asks the hosts that have the units now. The answer does not wait for new entries
 * any more. */
void api_hosts_ask_finally(struct api_hosts *hosts);

/* Whether the request also reads the journals of past machines and removed units (past=yes). */
bool api_hosts_wants_past(const struct api_hosts *hosts);

/* Why the request does not ask a machine that the unit has left; NULL: it may. The caller owns it. */
char *api_hosts_why_not_past(const struct api_hosts *hosts, const char *machine_id);

/* Returns NULL if the machine is not asked. */
struct asked_host *api_hosts_find(const struct api_hosts *hosts, const char *machine_id);

/* Whether the host is asked about this unit. */
bool api_hosts_asks_about(const struct asked_host *asked, const char *unit);

/* 'unit' ("": any) has changed. Answers the requests that follow its journal if another host must be asked
 * now. Asks the hosts that could not be asked before. */
void api_hosts_check(struct api *api, const char *unit);
