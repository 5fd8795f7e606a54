/* SPDX-License-Identifier: Apache-2.0 */
/* The data and the credentials of an application, which outlive its units. */
#pragma once

#include <jansson.h>

#include "raftstore/registry/registry.h"

/* 'units' are those of the application. The caller owns the arrays. */
json_t *remains_data_json(const struct registry *registry, const char *id, const struct strlist *units);
json_t *remains_credentials_json(const struct registry *registry, const char *id,
                                 const struct strlist *units);
