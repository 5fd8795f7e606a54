/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/worker/share.h"

#include <errno.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/log.h"
#include "fleetd/worker/data_uses.h"
#include "fleetd/worker/usage/usage.h"
#include "protocol/decode.h"
#include "protocol/share_values.h"
#include "raftstore/registry/feature_level.h"
#include "units/legacy.h"

#define SHARE_BYTES_MAX (512u * 1024 * 1024)

void share_clear(struct share_buffer *share)
{
    for (size_t i = 0; i < share->count; i++)
        decode_free(share->pieces[i]);
    free(share->pieces);
    *share = (struct share_buffer){0};
}

/* After the assignments, which take over what was prepared for them. */
static int prepare_ahead(struct worker *worker, const Fleet__Share *piece, struct err *err)
{
    int r = 0;

    for (size_t i = 0; i < piece->n_prepare_cancelled; i++)
        agent_cancel_preparation(worker->agent, piece->prepare_cancelled[i]);
    for (size_t i = 0; i < piece->n_prepare && r >= 0; i++)
        r = agent_prepare(worker->agent, piece->prepare[i], err);
    return r;
}

static void need_addresses(struct worker *worker, Fleet__ShareUnit *const *units, size_t count)
{
    for (size_t i = 0; i < count; i++)
        names_need(worker->names, units[i]->needed_hosts, units[i]->n_needed_hosts);
}

/* Gives the whole share to the agent in one call, because its units belong together. */
static int carry_out_share(struct worker *worker, const struct share_buffer *share)
{
    _cleanup_(freep) Fleet__ShareUnit *wanted = NULL;
    _cleanup_(freep) const char **removed = NULL;
    size_t wanted_count = 0, removed_count = 0;
    bool complete = false;
    struct err err = {0};
    int r = 0;

    for (size_t i = 0; i < share->count; i++) {
        wanted_count += share->pieces[i]->n_units;
        removed_count += share->pieces[i]->n_removed;
        complete = complete || share->pieces[i]->complete;
    }
    wanted = xcalloc(wanted_count, sizeof *wanted);
    removed = xcalloc(removed_count, sizeof *removed);
    wanted_count = removed_count = 0;
    for (size_t i = 0; i < share->count && r >= 0; i++) {
        for (size_t j = 0; j < share->pieces[i]->n_templates && r >= 0; j++)
            r = agent_want_shared_template(worker->agent, share->pieces[i]->templates[j], &err);
        for (size_t j = 0; j < share->pieces[i]->n_units; j++)
            wanted[wanted_count++] = *share->pieces[i]->units[j];
        for (size_t j = 0; j < share->pieces[i]->n_removed; j++)
            removed[removed_count++] = share->pieces[i]->removed[j];
    }
    data_uses_record(worker->loop, worker->config->files_directory, wanted, wanted_count);
    if (!worker->config->systemd_user)
        disks_want(usage_disks(worker->usage), wanted, wanted_count, removed, removed_count, complete);
    for (size_t i = 0; i < share->count; i++) {
        need_addresses(worker, share->pieces[i]->units, share->pieces[i]->n_units);
        need_addresses(worker, share->pieces[i]->prepare, share->pieces[i]->n_prepare);
    }
    if (r >= 0)
        r = agent_want(worker->agent, wanted, wanted_count, removed, removed_count, complete, &err);
    for (size_t i = 0; i < share->count && r >= 0; i++)
        r = prepare_ahead(worker, share->pieces[i], &err);
    /* The agent starts units with a lease only when the leader has answered this heartbeat. */
    if (r >= 0 && agent_wants_lease(worker->agent) && worker->uplink != NULL)
        uplink_send_heartbeat(worker->uplink);
    if (r < 0)
        log_warn("Cannot apply the leader's assignments: %s. Requesting all of them again",
                 err_text(&err, r));
    return r;
}

/* A leader from before the sandbox names no legacy rules, and all its revisions have them. */
static void add_legacy_rules(const struct worker *worker, Fleet__Share *piece)
{
    if (worker->uplink == NULL || uplink_leader_level(worker->uplink) >= FEATURE_LEVEL_SANDBOX)
        return;
    for (size_t i = 0; i < piece->n_units; i++)
        piece->units[i]->legacy = LEGACY_ALL;
    for (size_t i = 0; i < piece->n_prepare; i++)
        piece->prepare[i]->legacy = LEGACY_ALL;
}

int share_add(struct worker *worker, const Fleet__Share *borrowed)
{
    struct share_buffer *share = &worker->share;
    int r;

    share->bytes += fleet__share__get_packed_size(borrowed);
    if (share->bytes > SHARE_BYTES_MAX)
        return -E2BIG;
    GROW(share->pieces, share->capacity, share->count + 1);
    /* Keeps the piece until the last one has arrived. */
    share->pieces[share->count] = decode_copy(borrowed);
    add_legacy_rules(worker, share->pieces[share->count++]);
    if (borrowed->more)
        return 0;
    if (share_values_restore(share->pieces, share->count, SHARE_BYTES_MAX) > SHARE_BYTES_MAX)
        return -E2BIG;
    r = carry_out_share(worker, share);
    share_clear(share);
    return r;
}
