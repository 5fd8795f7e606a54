/* SPDX-License-Identifier: Apache-2.0 */
/* What the API uses of the daemon, for its tests: a real registry, a fake scheduler, and a store that
 * applies a command at once, or as a test wants. */
#pragma once

/* cmocka.h needs these before it. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <jansson.h>

#include "base/cleanup.h"
#include "base/str.h"
#include "fleetd/api/api.h"
#include "raftstore/registry/move/moves.h"
#include "tests/unit/support/fake-scheduler.h"

#define ID_A "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"
#define ID_B "bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb"
#define V1   "/fleet/v1"

#define OPTION(s, n, v) "{\"section\":\"" s "\",\"name\":\"" n "\",\"value\":\"" v "\"}"
#define PLAIN           "\"options\":[" OPTION("Service", "ExecStart", "/bin/true") "]"

enum store_mood {
    MOOD_APPLY,  /* At once. */
    MOOD_REFUSE, /* At once. */
    MOOD_LOSE,   /* Applied, but the answer is lost. */
    MOOD_WAIT,   /* Kept until world_resume() is called. */
};

struct kept {
    store_done *done;
    void *data;
    uint8_t *bytes; /* NULL: a barrier. */
    size_t size;
};

/* An open question to a host. */
struct asked_host {
    uint64_t id;
    char machine_id[MACHINE_ID_SIZE], unit[64], cursor[64];
    Fleet__HostRequest request; /* Only its numbers are valid. */
    uint64_t timeout_ms;
    api_host_done *done;
    void *data;
};

struct world {
    struct registry *registry;
    struct scheduler scheduler;
    struct api *api;
    bool leads;
    enum store_mood mood;
    uint64_t now_ms, booted_wall_ms; /* The wall clock when 'now_ms' was 0. */
    uint64_t step_ms;                /* Passes with each reading of the clock. */
    bool secure;
    unsigned machine_level; /* The feature level that add_machine() registers. */
    bool checks_level;      /* The store refuses commands above the cluster's feature level. */
    unsigned barriers, proposals;
    struct kept kept[8];
    size_t kept_count;
    struct asked_host asked[128];
    size_t asked_count;
    uint64_t asked_last;
    unsigned asks_cancelled, hand_overs;
    char *wish;                /* What another scheduler has asked for last, as a text; NULL: nothing. */
    const char *mute;          /* A machine that cannot be asked. */
    const char *host_response; /* ask() lets each host respond with this JSON; NULL: it expects no query. */
    const char *ran_on;        /* The machine of record_run(); NULL: ID_A. */
    const char *run_reason;    /* Of the runs that record_run() adds; NULL: none. */
    /* The facts about the voters, made from the registry. */
    bool two_voters;   /* The server with id 2 is a voter, too. */
    bool silent_voter; /* The server with id 3, which does not answer, is one, too. */
    bool no_leader;
    struct voters_facts facts;
    struct store_server servers[8];
    struct voters_machine voters[8];
    uint64_t heirs[8]; /* The servers that leadership was last offered to. */
    size_t heir_count;
    struct sent_request *sent;
    bool hosts_lie; /* The API passes on what hosts say, so its answers need not match their description. */
    /* The last answer. */
    unsigned answers, status;
    char content_type[64];
    char *body;
    bool final;
};

static inline uint64_t world_wall_ms(const struct world *world)
{
    return world->booted_wall_ms + world->now_ms;
}

struct ask {
    const char *method, *path, *query, *body; /* Query: "a=b&c=d", not escaped. */
    const char *content_type;
    unsigned content_type_count;
    const void *request_id;
    uint64_t sent_version, waited_ms;
    const struct access_caller *caller; /* NULL: not given. */
    const char *via;
    const char *user_agent;
};

/* Answers the oldest open question with 'json' or, if it is NULL, with the reason 'why' there is no
 * answer. */
void unit_answers(struct world *world, const char *json, const char *why);
/* Lets the store answer what it has kept. */
void world_resume(struct world *world);
/* For cmocka_unit_test_setup_teardown(). */
int world_setup(void **state);
int world_setup_newest(void **state); /* The cluster has the newest feature level. */
int world_teardown(void **state);
/* Calls api_handle(). The answer, if there is one, is in the world, and must match the OpenAPI description.
 */
uint64_t ask_raw(struct world *world, const struct ask *ask);
/* Sends a request that must be answered at once. */
void ask(struct world *world, const char *method, const char *path, const char *body);
/* Asserts that the last answer is this error, and that its message begins like this (with \" at its end:
 * is exactly this). */
void assert_error(struct world *world, unsigned status, const char *message);
/* Sends a GET, and compares the whole body of the answer. */
void assert_get(struct world *world, const char *path, const char *query, const char *body);
/* From the last answer. */
void assert_has(struct world *world, const char *piece);
void assert_lacks(struct world *world, const char *piece);
/* Sends a PUT of a unit, and compares the status. */
void put(struct world *world, const char *name, const char *body, unsigned status);
/* The member "options" for this unit file. The caller owns it. */
json_t *options_of(const char *text);
/* Sends a request that must be answered at once, and takes over 'body'. */
void ask_json(struct world *world, const char *method, const char *path, json_t *body);
/* What hosts and the leader do meanwhile. */
void world_apply(struct world *world, Fleet__Command *command);
void add_machine(struct world *world, const char *id, const char *hostname, const char *ip,
                 uint64_t server_id);
void remove_machine(struct world *world, const char *id);
void set_setting(struct world *world, const char *name, const char *value);
void change_something(struct world *world, unsigned times); /* Each a request of its own. */
void place(struct world *world, const char *unit, const char *machine_id);
void has_started(struct world *world, const char *name); /* On machine A, which becomes its home. */
/* Takes a move as far as this phase. Returns its id. */
uint64_t move_reaches(struct world *world, const char *unit, const char *to, enum move_phase phase);
/* Machine A reports that the present content of the unit has run. A success is final. 'invocation': 16 bytes.
 */
void record_run(struct world *world, const char *unit, const char *invocation, Fleet__RunResult result,
                unsigned exit_status);

#define TEST(name) cmocka_unit_test_setup_teardown(name, world_setup, world_teardown)
