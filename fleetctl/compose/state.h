/* SPDX-License-Identifier: Apache-2.0 */
/* The state of a command with a Compose file: its services, and the edit that they make of the cluster's
 * units. Texts live as long as the project. */
#pragma once

#include "fleetctl/changes/apply_source.h"
#include "fleetctl/compose/cluster.h"
#include "fleetctl/compose/edit.h"
#include "fleetctl/convert/draft.h"

struct compose {
    struct apply_source source;
    struct project project;
    struct ctl *ctl;
    const struct compose_cluster *cluster; /* NULL: none is asked. */
    bool may_pull;                         /* The command changes the cluster. */
    int result; /* Of the first request that has failed, with 'err'. No further one is sent. */
    struct err err;

    const char *arguments;         /* The files and --as, for a printed command. */
    const char *real_path, *marks; /* Of the Compose file, and of its repository. */
    const char *place;             /* The file, as checkout_directory_name() names it. */
    const char *suffix; /* "/PROJECT" or "/PROJECT/PREVIEW": the rest of the application's directory. */
    const char *notes;  /* The value of RECORD_NOTES; NULL: it needs none. */
    struct edit edit;
    json_t *credentials;              /* The cache of compose_stored_credentials(). */
    struct name_set missing, changed; /* The credentials that are to be set. */
    struct name_set released;         /* The units that the dry run would change or destroy. */
};

/* The source must be of compose_source_new(). */
struct compose *compose_of(struct apply_source *source);

/* Reads an object, or all pages of the list 'key'. NULL: it does not exist, or 'result' is set. The caller
 * owns it. */
json_t *compose_get(struct compose *c, const char *path, const char *key);

/* Joins a path, in which 'name' is escaped. It lives as long as the project. */
const char *compose_path(struct compose *c, const char *before, const char *name, const char *after);

/* The newest revision of a unit, read once; NULL: there is none. */
struct compose_unit *compose_stored(struct compose *c, const char *name);

/* The cluster's list, read once. NULL: none is asked, or 'result' is set. */
const json_t *compose_stored_credentials(struct compose *c);

/* "shop-web.service", or "shop-web@.service" for a service with replicas. */
const char *compose_unit_name(const struct draft *service);

/* Adds to the notes in the JSON output. 'service' is NULL for a note about the whole file. */
void compose_list_note(struct compose *c, const char *name, const struct draft *service);

/* Prints the findings, and adds them to those notes. Before a change, it asks their questions. */
void compose_report(struct compose *c, const struct findings *findings);
