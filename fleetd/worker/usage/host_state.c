/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/worker/usage/host_state.h"

#include <sys/statvfs.h>
#include <unistd.h>

#include "raftstore/disk_watch.h"

#define LOW_BYTES_MAX (1024 * DISK_WATCH_MIB)

bool host_state_disk_is_low(bool was_low, uint64_t free_bytes, uint64_t all_bytes)
{
    uint64_t limit = all_bytes / 20 < LOW_BYTES_MAX ? all_bytes / 20 : LOW_BYTES_MAX;

    if (limit < DISK_WATCH_LOW_BYTES)
        limit = DISK_WATCH_LOW_BYTES;
    return free_bytes < (was_low ? limit + limit / 4 : limit);
}

bool host_state_requires_reboot(void)
{
    return access("/run/reboot-required", F_OK) == 0 || access("/run/reboot-needed", F_OK) == 0;
}

void host_state_read(const char *data_directory, struct host_state *state)
{
    struct statvfs disk;

    state->reboot_required = host_state_requires_reboot();
    if (statvfs(data_directory, &disk) < 0 || disk.f_blocks == 0)
        return;
    state->disk_free = (uint64_t)disk.f_bavail * disk.f_frsize;
    state->disk_low =
        host_state_disk_is_low(state->disk_low, state->disk_free, (uint64_t)disk.f_blocks * disk.f_frsize);
}
