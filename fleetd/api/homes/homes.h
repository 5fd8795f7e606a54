/* SPDX-License-Identifier: Apache-2.0 */
/* What the routes about the homes of sticky units share (raftstore/registry/homes/homes.h). */
#pragma once

#include "fleetd/api/queries/ask.h"
#include "raftstore/registry/move/moves.h"

/* The work of a request that asks a machine, and then changes a home. */
struct home_request {
    struct api_request *request;
    char *unit;
    Fleet__HomeStep step;
    char from[MACHINE_ID_SIZE], to[MACHINE_ID_SIZE];
    struct strlist directories;
    struct api_ask *ask;

    /* Of a move that copies the state. */
    uint64_t move_id;
    struct move_group group;
    struct ask_group asked;
    bool is_dry_run, allows_setuid;
    enum move_kind kind;
    uint64_t kept_id;
    bool chooses_target;
    struct strlist refusers; /* The chosen targets that have failed their checks. */
    struct err refusals;

    /* Of the deletion of an old copy. 'directories' are those of which the present home has no data. */
    size_t looked_count; /* The move's directories about which their homes have responded. */

    /* Of any deletion. */
    bool forces, with_displaced;
    struct strlist swept_ids; /* The machines that have deleted what restores had displaced. */
    json_t *response;
    void (*swept)(struct home_request *work);
};

/* Reads "unit" of the body, and makes the request's work. *ret_body is the caller's. Fails if the body is
 * invalid, or the cluster's feature level is too low. */
int home_request_begin(struct api_request *request, const Fleet__ApiRequest *message, json_t **ret_body,
                       struct err *err);

/* Sets 'directories' to those of the unit's revision, or, if the unit is destroyed, to those of its home. */
void home_request_find_directories(struct home_request *work);

/* Asks the machine 'to' which of these directories and volumes it has. 'done' gets the work as its data, and
 * passes the reply to home_request_read_look(). */
int home_request_look(struct home_request *work, const struct strlist *directories, api_host_done *done,
                      struct err *err);
/* *ret maps the paths that exist there to whether they have data, and is the caller's. It is NULL if the
 * machine cannot tell. */
int home_request_read_look(struct home_request *work, const Fleet__HostReply *reply, const char *why,
                           json_t **ret, struct err *err);

/* Lets the machine 'from' delete 'directories' with the copies that restores have displaced, or only those
 * copies. */
int home_request_clean(struct home_request *work, bool only_displaced, api_host_done *done, struct err *err);
Fleet__HostRequest home_request_clean_query(const struct home_request *work);
/* Takes the reply of 'from'. With 'with_displaced', lets the other machines delete such copies, too.
 * Afterwards 'response' names the copies, and has warnings. */
void home_request_sweep(struct home_request *work, const Fleet__HostReply *reply,
                        void (*done)(struct home_request *work));
/* Reads the members that both deletions have. */
int home_request_read_clean(struct home_request *work, const json_t *body, struct err *err);

int home_request_propose(struct home_request *work, api_step *applied);

/* Says why the unit has no home that it could leave. */
int api_home_refuse_homeless(const struct registry *registry, const char *name, struct err *err);

/* Appends a warning for each unit that sticky_state=yes does not make sticky. */
void api_home_warn_of_setting(json_t *json, const struct registry *registry);
