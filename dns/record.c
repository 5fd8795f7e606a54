/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "dns/record.h"

#include <arpa/inet.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/hostname.h"
#include "base/numbering.h"
#include "base/str.h"
#include "dns/zone.h"
#include "protocol/decode.h"

static struct record_address read_address(const char *text)
{
    struct record_address address = {0};

    if (inet_pton(AF_INET, text, address.bytes) == 1)
        address.size = 4;
    else if (inet_pton(AF_INET6, text, address.bytes) == 1)
        address.size = 16;
    return address;
}

static int compare_names(const void *a, const void *b)
{
    const struct record_instance *const *x = a, *const *y = b;

    return strcasecmp((*x)->told->instance, (*y)->told->instance);
}

/* By the instance's name if no other instance has it; else by its machine. Global units have one instance of
 * the same name on each machine, and units of different names can announce the same service. */
static void name_target(struct record_instance *instance, const char *service, bool unique)
{
    uint8_t labels[ZONE_NAME_MAX];
    _cleanup_(freep) char *by_instance = xasprintf("%s.%s", instance->told->instance, service),
                          *by_machine = hostname_machine_name(instance->told->hostname);
    size_t size =
        unique && *instance->told->instance != '\0' ? zone_labels(by_instance, labels, sizeof labels) : 0;

    if (size == 0 && by_machine != NULL)
        size = zone_labels(by_machine, labels, sizeof labels);
    if (size == 0)
        return;
    instance->target = xmemdup(labels, size);
    instance->target_size = size;
}

static void name_targets(struct record *record)
{
    const size_t count = record->active_count;
    _cleanup_(freep) struct record_instance **sorted = xcalloc(count + 1, sizeof *sorted);

    for (size_t i = 0; i < count; i++)
        sorted[i] = &record->instances[i];
    qsort(sorted, count, sizeof *sorted, compare_names);
    for (size_t i = 0; i < count; i++)
        name_target(sorted[i], record->told->name,
                    (i == 0 || compare_names(&sorted[i - 1], &sorted[i]) != 0) &&
                        (i + 1 == count || compare_names(&sorted[i], &sorted[i + 1]) != 0));
}

/* A list must not have the same address twice (RFC 2181), and a machine can have many instances. The first
 * instance keeps the address, so that the machine is as early in a list as its best instance. */
static void mark_repeated(struct record *record)
{
    _cleanup_(numbering_done) struct numbering seen = {0};

    for (size_t i = 0; i < record->listed_count; i++)
        for (size_t j = 0; j < record->instances[i].address_count; j++) {
            struct record_address *address = &record->instances[i].addresses[j];
            const uint32_t known = seen.count;
            char text[INET6_ADDRSTRLEN];

            inet_ntop(address->size == sizeof(struct in_addr) ? AF_INET : AF_INET6, address->bytes, text,
                      sizeof text);
            address->repeated = numbering_intern(&seen, text) <= known;
        }
}

static void add_instance(struct record_instance *instance, const Fleet__ServiceInstance *told,
                         const char *machine_id)
{
    instance->told = told;
    instance->here = streq(told->machine_id, machine_id);
    instance->addresses = xcalloc(told->n_addresses + 1, sizeof *instance->addresses);
    for (size_t i = 0; i < told->n_addresses; i++) {
        struct record_address address = read_address(told->addresses[i]);

        if (address.size > 0)
            instance->addresses[instance->address_count++] = address;
    }
}

struct record *record_new(const Fleet__ServiceRecord *told, const char *machine_id)
{
    struct record *record = NEW0(struct record);

    record->told = decode_copy(told);
    told = record->told; /* The instances point into it. */
    record->address = read_address(told->address);
    record->instances =
        xcalloc(told->n_instances + told->n_leaving + told->n_starting + 1, sizeof *record->instances);
    for (size_t i = 0; i < told->n_instances; i++)
        add_instance(&record->instances[record->count++], told->instances[i], machine_id);
    record->ready_count = record->count;
    for (size_t i = 0; i < told->n_leaving; i++)
        if (told->leaving[i]->is_unready)
            add_instance(&record->instances[record->count++], told->leaving[i], machine_id);
    record->listed_count = record->count;
    for (size_t i = 0; i < told->n_leaving; i++)
        if (!told->leaving[i]->is_unready)
            add_instance(&record->instances[record->count++], told->leaving[i], machine_id);
    record->active_count = record->count;
    for (size_t i = 0; i < told->n_starting; i++)
        add_instance(&record->instances[record->count++], told->starting[i], machine_id);
    name_targets(record);
    mark_repeated(record);
    return record;
}

void record_free(struct record *record)
{
    if (record == NULL)
        return;
    for (size_t i = 0; i < record->count; i++) {
        free(record->instances[i].addresses);
        free(record->instances[i].target);
    }
    free(record->instances);
    decode_free(record->told);
    free(record);
}
