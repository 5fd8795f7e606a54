/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "raftstore/registry/addresses.h"

#include <stdlib.h>

#include "base/alloc.h"
#include "protocol/limits.h"
#include "raftstore/registry/state.h"

#define ADDRESS_TEXT_MAX 45u /* Bytes: of an IPv6 address. */

static struct registry_address *find(const struct registry *registry, const char *service)
{
    struct registry_address *address;

    HASH_FIND_STR(registry->addresses, service, address);
    return address;
}

static void forget(struct registry *registry, struct registry_address *address)
{
    HASH_DELETE(hh, registry->addresses, address);
    HASH_DELETE(by_address, registry->addresses_by_text, address);
    free(address->service);
    free(address->address);
    free(address);
}

static bool add(struct registry *registry, const Fleet__ServiceAddress *message)
{
    struct registry_address *address;

    if (message->service[0] == '\0' || strlen(message->service) > WATCHED_NAME_MAX ||
        message->address[0] == '\0' || strlen(message->address) > ADDRESS_TEXT_MAX ||
        find(registry, message->service) != NULL || registry_service_at(registry, message->address) != NULL ||
        HASH_COUNT(registry->addresses) >= SERVICE_ADDRESSES_MAX)
        return false;
    address = NEW0(struct registry_address);
    address->service = xstrdup(message->service);
    address->address = xstrdup(message->address);
    HASH_ADD_KEYPTR(hh, registry->addresses, address->service, strlen(address->service), address);
    HASH_ADD_KEYPTR(by_address, registry->addresses_by_text, address->address, strlen(address->address),
                    address);
    return true;
}

int registry_apply_assign_addresses(struct registry *registry, const Fleet__AssignAddresses *command)
{
    registry->version++;
    registry->route_changes++;
    for (size_t i = 0; i < command->n_addresses; i++) {
        struct registry_address *old = find(registry, command->addresses[i]->service);

        strlist_add(&registry->changes.services, command->addresses[i]->service);
        if (old != NULL) {
            strlist_add(&registry->changes.services, old->address);
            forget(registry, old);
        }
        if (add(registry, command->addresses[i]))
            strlist_add(&registry->changes.services, command->addresses[i]->address);
    }
    return 0;
}

void registry_write_addresses(const struct registry *registry, struct snapshot_writer *writer)
{
    for (struct registry_address *address = registry->addresses; address != NULL;
         address = address->hh.next) {
        Fleet__ServiceAddress message = FLEET__SERVICE_ADDRESS__INIT;

        message.service = address->service;
        message.address = address->address;
        snapshot_write(writer, &message.base);
    }
}

int registry_restore_address(struct registry *registry, const Fleet__SnapshotRecord *record, struct err *err)
{
    if (record->address == NULL || !add(registry, record->address))
        return err_set(err, -EBADMSG, "invalid service address");
    return 0;
}

void registry_addresses_clear(struct registry *registry)
{
    while (registry->addresses != NULL)
        forget(registry, registry->addresses);
}

const char *registry_service_address(const struct registry *registry, const char *service)
{
    const struct registry_address *address = find(registry, service);

    return address != NULL ? address->address : NULL;
}

const char *registry_service_at(const struct registry *registry, const char *text)
{
    const struct registry_address *address;

    HASH_FIND(by_address, registry->addresses_by_text, text, strlen(text), address);
    return address != NULL ? address->service : NULL;
}

const struct registry_address *registry_addresses(const struct registry *registry)
{
    return registry->addresses;
}
