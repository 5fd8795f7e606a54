/* SPDX-License-Identifier: Apache-2.0 */
/* What fleetd says about one name, prepared for answering queries fast. Pure. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/cleanup.h"
#include "protocol/fleet.pb-c.h"

struct record_address {
    size_t size; /* 4 or 16; 0: none. */
    uint8_t bytes[16];
    bool repeated; /* Another instance of the same service has it, too. */
};

struct record_instance {
    const Fleet__ServiceInstance *told;
    bool here; /* On this machine. */
    struct record_address *addresses;
    size_t address_count;
    /* A name that only this instance has, "1.web" or "node3.machine": its labels in wire format, without the
     * domain. NULL: it has none. */
    uint8_t *target;
    size_t target_size;
};

struct record {
    Fleet__ServiceRecord *told;
    struct record_address address; /* The service address. */
    /* In four groups, each of which ends at one of the counts below. Their own names find all of them. */
    struct record_instance *instances;
    size_t ready_count;  /* The service's name leads to these. */
    size_t listed_count; /* The lists of all instances add those that do not serve. */
    size_t active_count; /* Those that are about to leave their machines follow. */
    size_t count;        /* The last ones are starting. They count only if no active one has their name. */
};

/* 'told' is copied. 'machine_id' is this machine's. */
struct record *record_new(const Fleet__ServiceRecord *told, const char *machine_id);
void record_free(struct record *record);
DEFINE_FREEP(struct record, record)
