/* SPDX-License-Identifier: Apache-2.0 */
/* Whether the units that a credential restarts run with its value. */
#pragma once

#include "fleetd/api/request.h"
#include "raftstore/registry/credentials.h"

/* Of two states, the higher one counts. */
enum delivery_state {
    DELIVERY_UNUSED, /* No such unit loads the credential. */
    DELIVERY_ACTIVE,
    DELIVERY_UNSERVED, /* Only of a URL: the proxies have its route, but no instance serves it. */
    DELIVERY_UNKNOWN,  /* A machine that does not respond has an older value. */
    DELIVERY_PENDING,
    DELIVERY_FAILED,
};

struct delivery {
    enum delivery_state state;
    char *reason; /* NULL up to DELIVERY_ACTIVE. */
};

/* Takes over 'reason'. */
void delivery_note(struct delivery *delivery, enum delivery_state state, char *reason);
/* Notes the state of one unit or replica that loads the credential. */
void delivery_add_unit(struct delivery *delivery, const struct api_request *request,
                       const struct registry_credential *credential, const struct registry_unit *instance);
/* Sets the members "state" and "reason". */
void delivery_set_json(json_t *json, const struct delivery *delivery);
void delivery_done(struct delivery *delivery);
