/* SPDX-License-Identifier: Apache-2.0 */
/* Asks the machines which credentials their hosts' own stores have. A request needs that if a unit names a
 * credential that the cluster does not know. */
#pragma once

#include "fleetd/api/request.h"

#define SURVEY_MACHINES_MAX 256u  /* Further machines are not asked. */
#define SURVEY_NAMES_MAX    1024u /* Further names are not asked for. */

struct survey;

/* What the machines have said about one name. */
struct survey_result {
    size_t having, lacking;
    size_t unknown;            /* Machines that are not lost, and have not answered. */
    const char *first_lacking; /* The id of a machine; NULL: none. Borrowed from the survey. */
};

/* 'message' is a copy of the one that survey_begin() got, and lives as long as the survey. */
typedef void survey_done(struct api_request *request, const Fleet__ApiRequest *message);

/* Unless survey_is_pending() is false at once, 'done' is called later, and may free the survey. */
struct survey *survey_begin(struct api_request *request, const Fleet__ApiRequest *message,
                            const struct strlist *names, survey_done *done);
bool survey_is_pending(const struct survey *survey);
/* Cancels open queries. 'survey' may be NULL. */
void survey_free(struct survey *survey);

struct survey_result survey_result(const struct survey *survey, const char *name);
