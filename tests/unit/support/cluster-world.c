/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "tests/unit/support/cluster-world.h"

#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"

void registry_take(struct registry *registry, Fleet__Command *command, uint64_t wall_ms)
{
    _cleanup_(freep) uint8_t *bytes = NULL;
    size_t size;

    command->format = COMMAND_FORMAT;
    command->wall_ms = wall_ms;
    assert_int_equal(command_encode(command, &bytes, &size), 0);
    assert_string_equal(registry_apply(registry, bytes, size)->text, "");
}

ProtobufCBinaryData registry_bytes(const char *text)
{
    return (ProtobufCBinaryData){.len = strlen(text), .data = (uint8_t *)text};
}

struct registry *secure_registry_by(Fleet__Authority *authority)
{
    struct registry *registry = registry_new();
    Fleet__CreateCluster body = FLEET__CREATE_CLUSTER__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    body.authority = authority;
    body.cluster_id = registry_bytes(CLUSTER_ID);
    body.level = FEATURE_LEVEL_SECURE;
    command.body_case = FLEET__COMMAND__BODY_CREATE_CLUSTER;
    command.create_cluster = &body;
    registry_take(registry, &command, 0);
    return registry;
}

struct registry *secure_registry(const char *certificate)
{
    Fleet__Authority authority = FLEET__AUTHORITY__INIT;

    if (certificate == NULL)
        return secure_registry_by(NULL);
    authority.certificate = registry_bytes(certificate);
    authority.private_key = registry_bytes("key");
    return secure_registry_by(&authority);
}
