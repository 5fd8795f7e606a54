/* SPDX-License-Identifier: Apache-2.0 */
/* Simulates the directory with the files of a host's units (fleetd/agent/trees/tree_disk.h). It outlives a
 * reboot. sim-file-store.c has the large files. */
#include <config.h>

#include <string.h>

#include "fleetd/agent/trees/tree_disk.h"
#include "tests/sim/sim-systemd.h"

void sim_law_has_files(const struct sim_host *host, const struct sim_unit *unit)
{
    const char *text = sim_content_text(unit->running_hash);
    char hash[FILE_HASH_SIZE];

    if (manifest_of_text(text, strlen(text), hash) && !strlist_has(&host->trees, hash))
        sim_fail("%s runs on %s without the files of its revision", unit->name, host->name);
}

bool tree_disk_has(const char *directory, const char *hash)
{
    return strlist_has(&sim.current->trees, hash);
}

uint64_t tree_disk_stamp(const char *directory, const char *hash, const struct manifest *manifest)
{
    return tree_disk_has(directory, hash);
}

int tree_disk_build(const char *directory, const char *hash, const struct manifest *manifest,
                    const ProtobufCBinaryData *small, struct err *err)
{
    if (tree_disk_has(directory, hash) || sim_dies_here())
        return 0;
    if (sim.current->disk_full && sim_random(2) == 0)
        return err_set(err, -ENOSPC, "cannot write the files: %s", strerror(ENOSPC));
    strlist_add(&sim.current->trees, hash);
    return 0;
}

void tree_disk_list(const char *directory, struct strlist *ret)
{
    strlist_copy(ret, &sim.current->trees);
}

void tree_disk_discard(const char *directory, const char *hash)
{
    if (sim_dies_here())
        return;
    strlist_remove(&sim.current->trees, hash);
    for (const struct sim_unit *unit = sim_systemd_units(sim.current); unit != NULL; unit = unit->next)
        if (unit->running)
            sim_law_has_files(sim.current, unit);
}

void tree_disk_sweep(const char *directory, const struct strlist *keep)
{
}

void tree_disk_close_private(const char *directory)
{
}
