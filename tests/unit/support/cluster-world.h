/* SPDX-License-Identifier: Apache-2.0 */
/* The registry of a secure cluster, for tests of what is decided by it; and commands for it, which come
 * through. */
#pragma once

/* cmocka.h wants these before it. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "raftstore/registry/security.h"

/* Undoes registry_new(); for _cleanup_. */
static inline void registry_freep(struct registry **registry)
{
    registry_free(*registry);
}

/* Fills in the command's format, and the time. */
void registry_take(struct registry *registry, Fleet__Command *command, uint64_t wall_ms);

ProtobufCBinaryData registry_bytes(const char *text); /* Borrowed. */

#define CLUSTER_ID "0123456789abcdef"

/* A new one of this id; with this authority, or NULL: an insecure one. */
struct registry *secure_registry_by(Fleet__Authority *authority);

/* The same, whose authority's certificate is this text. Nobody has looked into it. */
struct registry *secure_registry(const char *authority);
