/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/files/read_meter.h"

#include <inttypes.h>
#include <sys/param.h>

#include "base/alloc.h"
#include "base/size.h"
#include "fleetctl/ctl.h"

#define QUICK_BYTES ((uint64_t)512 * 1024 * 1024) /* So much is read without a request or a message. */

void read_meter_done(struct read_meter *meter)
{
    name_map_done(&meter->hashes, NULL);
    name_set_done(&meter->sampled.keys);
    name_set_done(&meter->hashed.keys);
}

/* The store keeps the files in use even if file_store_size was lowered, and these may be applied again. */
static uint64_t query_limit(struct ctl_api *api)
{
    _cleanup_(json_decrefp) json_t *store = NULL;

    if (api == NULL || ctl_api_call(api, "GET", "file-store", NULL, 0, &store, NULL) < 0)
        return UINT64_MAX;
    return (uint64_t)MAX(ctl_api_number(store, "limit"), ctl_api_number(store, "neededSize"));
}

int read_meter_add(struct read_meter *meter, struct read_total *total, const char *hash, uint64_t size,
                   struct err *err)
{
    _cleanup_(freep) char *key = xasprintf("%s-%" PRIu64, hash, size), *limit = NULL;

    total->bytes += name_set_add(&total->keys, key) ? size : 0;
    if (total->bytes <= QUICK_BYTES)
        return 0;
    if (meter->limit == 0)
        meter->limit = query_limit(meter->api);
    if (total->bytes <= meter->limit)
        return 0;
    limit = size_format(meter->limit);
    return err_set(err, -E2BIG,
                   "the files need more than the file store's %s; send fewer, or raise it (fleetctl set "
                   "file_store_size=SIZE)",
                   limit);
}

void read_meter_show(struct read_meter *meter, const char *path)
{
    if (MAX(meter->sampled.bytes, meter->hashed.bytes) > QUICK_BYTES)
        progress_show(&meter->progress, "Reading %s", path);
}
