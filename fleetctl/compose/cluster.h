/* SPDX-License-Identifier: Apache-2.0 */
/* All that the survey of a Compose file asks the cluster. None of it changes a unit. The tests of the
 * guards answer from a table instead. */
#pragma once

#include "fleetctl/ctl.h"
#include "units/file.h"

/* Each function fails like ctl_read(). */
struct compose_cluster {
    /* Reads an object of the API, or all pages of its list 'key'. */
    int (*get)(struct ctl *ctl, const char *path, const char *key, json_t **ret, struct err *err);

    /* Appends the small file 'name' of a stored unit, if it has one. -EACCES: the user may not read it. */
    int (*read_file)(struct ctl *ctl, const struct unit_file *unit, const char *name, struct strbuf *ret,
                     struct err *err);

    /* Returns 1 if a credential has this value, which is in base64, and otherwise 0. No request returns a
     * value. */
    int (*has_value)(struct ctl *ctl, const char *credential, const char *value, struct err *err);

    /* Has a machine pull the image. *ret gets the last response of POST /pull. */
    int (*pull)(struct ctl *ctl, const char *image, json_t **ret, struct err *err);
};

extern const struct compose_cluster compose_cluster_api;

/* Sends PUT /credentials/NAME, if the connection is private. */
int compose_cluster_put_credential(struct ctl *ctl, const char *name, const json_t *body, struct err *err);

/* ctl_api_expect() for has_value(), if the connection is private. */
void compose_cluster_expect_value(struct ctl *ctl, const char *credential, const char *value);
