/* SPDX-License-Identifier: Apache-2.0 */
/* An event in the format of GET /events, for other responses that include some. */
#pragma once

#include <jansson.h>

#include "raftstore/registry/events/events.h"

/* The caller owns the object. */
json_t *api_event_json(const struct registry *registry, const struct registry_event *event);
