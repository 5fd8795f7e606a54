/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "raftstore/registry/clients.h"

#include <errno.h>
#include <stdlib.h>

#include <nettle/sha2.h>

#include "base/alloc.h"
#include "raftstore/registry/state.h"

static struct registry_client *find(const struct registry *registry, const char *serial)
{
    struct registry_client *client;

    HASH_FIND_STR(registry->clients, serial, client);
    return client;
}

static void forget(struct registry *registry, struct registry_client *client)
{
    HASH_DEL(registry->clients, client);
    free(client->certificate);
    free(client);
}

/* Forgets expired certificates. If there is no room, it forgets revoked ones, too. */
static void prune(struct registry *registry)
{
    struct registry_client *client, *next;

    HASH_ITER (hh, registry->clients, client, next)
        if (registry->wall_ms >= client->expires_wall_ms ||
            (client->revoked && HASH_COUNT(registry->clients) >= CLIENTS_MAX))
            forget(registry, client);
}

/* Checks a certificate from a command or a snapshot. -EINVAL: it is invalid. */
static int check(const Fleet__ClientCertificate *message)
{
    return message != NULL && message->serial[0] != '\0' && strlen(message->serial) < CLIENT_SERIAL_BYTES &&
                   message->name[0] != '\0' && strlen(message->name) < CLIENT_NAME_BYTES &&
                   message->certificate.len > 0 && message->certificate.len <= CLIENT_CERTIFICATE_MAX
               ? 0
               : -EINVAL;
}

static struct registry_client *add(struct registry *registry, const Fleet__ClientCertificate *message)
{
    struct registry_client *client = NEW0(struct registry_client);
    struct sha256_ctx ctx;

    strcpy(client->serial, message->serial);
    strcpy(client->name, message->name);
    client->role = message->role;
    client->expires_wall_ms = message->expires_wall_ms;
    client->certificate = (uint8_t *)xmemdup(message->certificate.data, message->certificate.len);
    client->certificate_size = message->certificate.len;
    sha256_init(&ctx);
    sha256_update(&ctx, client->certificate_size, client->certificate);
    sha256_digest(&ctx, FINGERPRINT_SIZE, client->fingerprint);
    HASH_ADD_STR(registry->clients, serial, client);
    return client;
}

int registry_apply_add_client(struct registry *registry, const Fleet__ClientCertificate *command,
                              const ProtobufCBinaryData *request_id)
{
    struct registry_client *client;

    if (!registry_is_secure(registry))
        return registry_refuse(registry, -EINVAL, "%s",
                               "the cluster is insecure: it does not use client certificates");
    if (check(command) < 0)
        return registry_refuse(registry, -EINVAL, "%s", "invalid client certificate");
    if (find(registry, command->serial) != NULL)
        return registry_refuse(registry, -EEXIST, "a certificate %s exists already", command->serial);
    prune(registry);
    if (HASH_COUNT(registry->clients) >= CLIENTS_MAX)
        return registry_refuse(registry, -E2BIG,
                               "there are %u valid client certificates already: revoke some", CLIENTS_MAX);
    client = add(registry, command);
    client->issued_wall_ms = registry->wall_ms;
    registry_note(registry, EVENT_CERTIFICATE_ISSUED, "", "", "client %s, serial number %s", client->name,
                  client->serial);
    if (request_id->len == REQUEST_ID_SIZE)
        memcpy(client->request_id, request_id->data, REQUEST_ID_SIZE);
    registry->version++;
    return 0;
}

/* A serial number revokes one certificate; a client's name revokes all certificates of that client. */
int registry_apply_revoke_client(struct registry *registry, const Fleet__RevokeClient *command)
{
    struct registry_client *client = find(registry, command->which);
    bool any = client != NULL;

    if (client != NULL) {
        client->revoked = true;
    } else {
        for (client = registry->clients; client != NULL; client = client->hh.next)
            if (streq(client->name, command->which))
                any = client->revoked = true;
    }
    if (!any)
        return registry_refuse(registry, -ENOENT, "no client certificate has the serial number or name %s",
                               command->which);
    registry_note(registry, EVENT_CERTIFICATE_REVOKED, "", "", "%s", command->which);
    registry->version++;
    return 0;
}

const struct registry_client *registry_client(const struct registry *registry, const char *serial)
{
    return find(registry, serial);
}

const struct registry_client *registry_client_of_request(const struct registry *registry,
                                                         const uint8_t request_id[REQUEST_ID_SIZE])
{
    const struct registry_client *client = registry->clients;

    while (client != NULL && memcmp(client->request_id, request_id, REQUEST_ID_SIZE) != 0)
        client = client->hh.next;
    return client;
}

const struct registry_client *registry_clients(const struct registry *registry)
{
    return registry->clients;
}

/* ---- snapshots ---- */

#define CLIENT_FIELDS(F) F(role), F(issued_wall_ms), F(expires_wall_ms), F(revoked)

void registry_write_clients(const struct registry *registry, struct snapshot_writer *writer)
{
    for (struct registry_client *client = registry->clients; client != NULL; client = client->hh.next) {
        Fleet__ClientCertificate message = FLEET__CLIENT_CERTIFICATE__INIT;

        COPY_FIELDS(CLIENT_FIELDS, &message, client);
        message.serial = client->serial;
        message.name = client->name;
        message.request_id = message_bytes(client->request_id, REQUEST_ID_SIZE);
        message.certificate = message_bytes(client->certificate, client->certificate_size);
        snapshot_write(writer, &message.base);
    }
}

int registry_restore_client(struct registry *registry, const Fleet__SnapshotRecord *record, struct err *err)
{
    const Fleet__ClientCertificate *message = record->client;
    struct registry_client *client;

    if (check(message) < 0 || message->request_id.len != REQUEST_ID_SIZE ||
        find(registry, message->serial) != NULL)
        return err_set(err, -EBADMSG, "the snapshot has an invalid client certificate");
    client = add(registry, message);
    COPY_FIELDS(CLIENT_FIELDS, client, message);
    memcpy(client->request_id, message->request_id.data, REQUEST_ID_SIZE);
    return 0;
}

void registry_clients_clear(struct registry *registry)
{
    while (registry->clients != NULL)
        forget(registry, registry->clients);
}
