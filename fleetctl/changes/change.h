/* SPDX-License-Identifier: Apache-2.0 */
/* Sends the changes of a command: POST /units, which applies all of them or none. If they exceed one
 * request, all parts are first tried with dryRun, so that the server refuses a wrong change before
 * anything is changed. Changes are also split if the server finds too many replicas in them. */
#pragma once

#include <jansson.h>
#include <stdbool.h>

#include "base/err.h"
#include "fleetctl/client/api.h"
#include "fleetctl/wait/retry.h"

#define CHANGE_UNITS_MAX 1000         /* For one request. */
#define CHANGE_BYTES_MAX (900 * 1024) /* For the text of one request. */

struct files_to_send;

struct change_request {
    const json_t *units; /* The array of changes for the API; it may be empty. */
    json_t *more;        /* More members for the body; NULL: none. */
    bool dry_run;
    bool previews;      /* The dry run is to say which units would restart, or find no machine. */
    json_t *replies;    /* An array that gets the answer's items; may be NULL. */
    json_int_t version; /* Of the registry, after the change. */
    /* The uploaded files of the units, to send them again if the cluster drops them; may be NULL. */
    struct files_to_send *files;
};

/* Whether one request has room for these units. */
bool change_fits(const json_t *units);

/* Fails like ctl_api_call(). */
int change_send(struct ctl_api *api, struct change_request *c, struct err *err);

/* Adds name -> the number at 'key' to 'ret', for the answer's items that have one. */
void change_collect(const json_t *replies, const char *key, json_t *ret);

/* Prints the warnings of the units whose change affects another application. */
void change_warn_of_others(const json_t *replies);

/* 'units' is the array of changes for the API; it may be empty. Adds name -> generation to the object
 * 'generations'. Fails like ctl_api_call(). */
int change_post(struct ctl_api *api, const json_t *units, json_t *generations, struct err *err);

/* The same for units with files. Adds the response's items to the array 'replies'. */
int change_post_with_files(struct ctl_api *api, const json_t *units, struct files_to_send *files,
                           json_t *generations, json_t *replies, struct err *err);

/* After an attempt has failed with 'r': whether the command should read the stored units
 * and plan again. It should if the request was refused because another client has changed them meanwhile.
 * Then waits a moment. 'retry' is all zero before the first attempt. */
bool change_try_again(struct retry *retry, int r);
