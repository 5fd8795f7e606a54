/* SPDX-License-Identifier: Apache-2.0 */
/* The guard's rules for the disk: what libraft loads, appends, truncates and installs. */
#include <config.h>

#include "raftstore/raft/guard_state.h"

#include <assert.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "raftstore/raft/guard_message.h"

/* An append that is being written, in place of libraft's own request. */
struct guard_append {
    struct guard *guard;
    struct raft_io_append *request;
    raft_io_append_cb cb;
    raft_term term;       /* This server's term when the append was submitted. */
    unsigned truncations; /* guard->truncations when the append was submitted. */
    struct guard_position last;
    struct raft_io_append inner;
    struct guard_append *next; /* In guard->held. */
};

/* A snapshot of the leader that is being written. */
struct guard_install {
    struct guard *guard;
    struct raft_io_snapshot_put *request;
    raft_io_snapshot_put_cb cb;
    struct guard_position last;
    struct raft_io_snapshot_put inner;
};

/* A snapshot that is being read for another server. */
struct guard_read {
    struct guard *guard;
    struct raft_io_snapshot_get *request;
    raft_io_snapshot_get_cb cb;
    struct raft_io_snapshot_get inner;
};

int guard_store_own_term(struct guard *guard, raft_term term)
{
    int r = guard->inner->set_term(guard->inner, term);

    return r != 0 ? r : guard->inner->set_vote(guard->inner, guard->raft->id);
}

static void append_complete(struct guard_append *append, int status)
{
    struct guard *guard = append->guard;
    struct raft_io_append *request = append->request;
    raft_io_append_cb cb = append->cb;

    guard->completing_old_append = append->term != raft_compat_term(guard->raft);
    free(append);
    cb(request, status);
    guard->completing_old_append = false;
}

static void append_complete_at_close(struct guard_append *append, int status)
{
    if (raft_compat_append_status_at_close(status) != status)
        guard_fire(append->guard, GUARD_RULE_SILENT_CLOSE);
    append_complete(append, raft_compat_append_status_at_close(status));
}

static void append_hold(struct guard_append *append)
{
    append->next = append->guard->held;
    append->guard->held = append;
}

void guard_disk_cancel(struct guard *guard)
{
    while (guard->held != NULL) {
        struct guard_append *append = guard->held;

        guard->held = append->next;
        append_complete_at_close(append, RAFT_CANCELED);
    }
}

static void on_appended(struct raft_io_append *inner, int status)
{
    struct guard_append *append = inner->data;
    struct guard *guard = append->guard;

    guard->appends_in_flight--;
    guard->progress_ms = guard->inner->time(guard->inner);
    raft_compat_copy_capacity(&guard->io, guard->inner);
    if (guard->closing) {
        append_complete_at_close(append, status);
        return;
    }
    /* After a failed append on 0.15, a leader continues with a truncated log or crashes. A follower keeps
     * entries in memory that never reached its disk, and skips them for ever (docs/design/consensus.md §1;
     * canonical/raft #450, #466: 0cac59c, 23ed201, 857e17e, a5cef60). */
    if (status != 0)
        guard_fail(guard, GUARD_RULE_APPEND_FAILED, "cannot write to the log", status);
    if (guard->dead) {
        append_hold(append);
        return;
    }
    /* If the log was truncated meanwhile, these entries may be gone. */
    if (append->truncations == guard->truncations) {
        guard->stored = append->last;
        guard->truncating = false;
    }
    append_complete(append, 0);
    guard_observe(guard);
}

int guard_disk_append(struct raft_io *io, struct raft_io_append *request, const struct raft_entry entries[],
                      unsigned count, raft_io_append_cb cb)
{
    struct guard *guard = io->impl;
    struct guard_append *append;
    int r;

    if (guard->dead && RAFT_COMPAT_IS_015)
        return RAFT_SHUTDOWN;
    /* must_refuse() has already checked the entries of other servers. */
    for (unsigned i = 0; i < count; i++)
        assert(guard_entry_is_aligned(&entries[i]) && "commands must be padded to a multiple of 8 bytes");

    append = NEW0(struct guard_append);
    append->guard = guard;
    append->request = request;
    append->cb = cb;
    append->term = raft_compat_term(guard->raft);
    append->truncations = guard->truncations;
    append->last =
        (struct guard_position){.index = guard->next_index + count - 1, .term = entries[count - 1].term};
    append->inner.data = append;
    if (guard->dead) {
        append_hold(append);
        return 0;
    }
    if (guard->appends_in_flight++ == 0)
        guard->progress_ms = guard->inner->time(guard->inner);
    r = guard->inner->append(guard->inner, &append->inner, entries, count, on_appended);
    if (r == 0) {
        guard_members_append(&guard->members, guard->next_index, entries, count,
                             raft_compat_commit_index(guard->raft));
        guard->next_index += count;
        return 0;
    }
    guard->appends_in_flight--;
    if (RAFT_COMPAT_IS_015)
        free(append);
    else
        append_hold(append);
    guard_fail(guard, GUARD_RULE_APPEND_FAILED, "cannot write to the log", r);
    return guard_pass_fatal_error(guard, r);
}

/* A server that forgets its term or its vote may vote twice (dissertation §3.8). If the write fails, 0.15
 * does nothing any more, and 0.22 continues, because its check is an assertion. */
int guard_disk_set_term(struct raft_io *io, raft_term term)
{
    struct guard *guard = io->impl;
    int r = guard->inner->set_term(guard->inner, term);

    if (r != 0)
        guard_fail(guard, GUARD_RULE_METADATA_FAILED, "cannot store the term", r);
    return 0; /* After a failed election, 0.15 would free memory that it does not own. */
}

int guard_disk_set_vote(struct raft_io *io, raft_id id)
{
    struct guard *guard = io->impl;
    int r = guard->inner->set_vote(guard->inner, id);

    if (r != 0)
        guard_fail(guard, GUARD_RULE_METADATA_FAILED, "cannot store the vote", r);
    return 0; /* After a failed election, 0.15 would free memory that it does not own. */
}

static void on_installed(struct raft_io_snapshot_put *inner, int status)
{
    struct guard_install *install = inner->data;
    struct guard *guard = install->guard;
    struct raft_io_snapshot_put *request = install->request;
    raft_io_snapshot_put_cb cb = install->cb;
    raft_index last = install->last.index;

    if (status == 0)
        guard->stored = install->last;
    /* The snapshot has replaced an uncommitted change, which 0.15 does not notice. */
    raft_compat_set_uncommitted_change(guard->raft, 0);
    free(install);
    raft_compat_copy_capacity(&guard->io, guard->inner);
    /* libraft's log in memory already begins after the snapshot. If the snapshot could not be written, 0.15
     * continues: when the leader sends it again, 0.15 claims to have it and appends entries behind a gap. */
    if (status != 0)
        guard_fail(guard, GUARD_RULE_INSTALL_FAILED, "cannot write the leader's snapshot", status);
    cb(request, status);
    /* The same happens if the state machine could not restore the snapshot. */
    if (status == 0 && !guard->dead && !guard->closing && !raft_compat_has_restored(guard->raft, last))
        guard_fail(guard, GUARD_RULE_INSTALL_FAILED, "cannot restore the leader's snapshot", 0);
    guard_observe(guard);
}

static bool has_change_behind(const struct guard *guard, raft_index index)
{
    const struct guard_configuration *last = guard_members_last(&guard->members);

    return last != NULL && last->index > index;
}

int guard_disk_snapshot_put(struct raft_io *io, unsigned trailing, struct raft_io_snapshot_put *request,
                            const struct raft_snapshot *snapshot, raft_io_snapshot_put_cb cb)
{
    struct guard *guard = io->impl;
    struct guard_install *install;
    int r;

    /* This is a snapshot of this server. If it fails, the log only stays longer until the next snapshot. 0.15
     * puts the latest membership change into the snapshot, which may never be committed. */
    if (RAFT_COMPAT_IS_015 && trailing > 0 && has_change_behind(guard, snapshot->index)) {
        guard_fire(guard, GUARD_RULE_SNAPSHOT_UNCOMMITTED);
        cb(request, RAFT_BUSY);
        return 0;
    }
    if (trailing > 0)
        return guard_pass_error(guard,
                                guard->inner->snapshot_put(guard->inner, trailing, request, snapshot, cb));

    install = NEW0(struct guard_install);
    install->guard = guard;
    install->request = request;
    install->cb = cb;
    install->last = (struct guard_position){.index = snapshot->index, .term = snapshot->term};
    install->inner.data = install;
    r = guard->inner->snapshot_put(guard->inner, 0, &install->inner, snapshot, on_installed);
    if (r == 0) {
        guard->truncations++;
        guard->next_index = snapshot->index + 1;
        guard_members_load(&guard->members, snapshot, guard->next_index, NULL, 0);
        return 0;
    }
    free(install);
    guard_fail(guard, GUARD_RULE_INSTALL_FAILED, "cannot write the leader's snapshot", r);
    /* This frees the request. */
    if (!RAFT_COMPAT_IS_015)
        cb(request, r);
    return guard_pass_fatal_error(guard, r);
}

/* After a failed read, 0.22 frees uninitialised pointers. So it gets a snapshot without data instead, which
 * guard_send() drops. libraft accepts any index that is not below the expected one. */
static void fail_read(const struct guard_read *read, int status)
{
    struct raft_snapshot *empty;

    guard_fire(read->guard, GUARD_RULE_SNAPSHOT_UNREAD);
    if (RAFT_COMPAT_IS_015) {
        read->cb(read->request, NULL, status);
        return;
    }
    empty = raft_malloc(sizeof *empty);
    if (empty == NULL)
        abort();
    *empty =
        (struct raft_snapshot){.index = UINT64_MAX, .bufs = raft_calloc(1, sizeof *empty->bufs), .n_bufs = 1};
    if (empty->bufs == NULL)
        abort();
    read->cb(read->request, empty, 0);
}

/* libraft sends the snapshot in its callback. See correct_snapshot_term() in guard.c. */
static void on_snapshot_read(struct raft_io_snapshot_get *inner, struct raft_snapshot *snapshot, int status)
{
    struct guard_read *read = inner->data;

    if (status == 0) {
        read->guard->read = (struct guard_position){.index = snapshot->index, .term = snapshot->term};
        read->cb(read->request, snapshot, 0);
    } else {
        raft_free(snapshot);
        fail_read(read, status);
    }
    free(read);
}

int guard_disk_snapshot_get(struct raft_io *io, struct raft_io_snapshot_get *request,
                            raft_io_snapshot_get_cb cb)
{
    struct guard *guard = io->impl;
    struct guard_read *read = NEW0(struct guard_read);
    int r;

    *read = (struct guard_read){.guard = guard, .request = request, .cb = cb, .inner.data = read};
    r = guard->inner->snapshot_get(guard->inner, &read->inner, on_snapshot_read);
    if (r != 0)
        on_snapshot_read(&read->inner, NULL, r);
    return 0;
}

/* Returns to the membership change before the one that is being removed from the log. See
 * receive_append(). */
static void restore_members(struct guard *guard, raft_index index)
{
    const struct guard_configuration *last;
    struct raft_configuration copy;

    if (!has_change_behind(guard, index - 1))
        return;
    guard_members_truncate(&guard->members, index);
    last = guard_members_last(&guard->members);
    if (!RAFT_COMPAT_IS_015 || last == NULL)
        return;
    guard_configuration_copy(&last->configuration, &copy);
    guard_fire(guard, GUARD_RULE_MEMBERS_RESTORED);
    raft_compat_set_configuration(guard->raft, &copy, last->index);
}

int guard_disk_truncate(struct raft_io *io, raft_index index)
{
    struct guard *guard = io->impl;
    int r;

    if (index < guard->next_index) { /* 0.22 truncates before every append. */
        guard->truncations++;
        guard->truncating = true;
        guard->next_index = index;
        restore_members(guard, index);
    }
    if (guard->stored.index >= index)
        guard->stored = (struct guard_position){.index = index - 1, .term = 0};
    r = guard->inner->truncate(guard->inner, index);
    /* 0.15 reports this error as an internal one, and then the guard stops the server. */
    if (r == 0 || RAFT_COMPAT_IS_015)
        return guard_pass_error(guard, r);
    guard_fail(guard, GUARD_RULE_APPEND_FAILED, "cannot truncate the log", r);
    return guard_pass_fatal_error(guard, r);
}

static void free_loaded(struct raft_snapshot *snapshot, struct raft_entry *entries, size_t count)
{
    struct raft_message log = {.type = RAFT_IO_APPEND_ENTRIES};

    log.append_entries.entries = entries;
    log.append_entries.n_entries = (unsigned)count;
    guard_message_drop(&log);
    if (snapshot == NULL)
        return;
    for (unsigned i = 0; i < snapshot->n_bufs; i++)
        raft_free(snapshot->bufs[i].base);
    raft_configuration_close(&snapshot->configuration);
    raft_free(snapshot->bufs);
    raft_free(snapshot);
}

/* raft_start() makes the only voter a leader at once. See begin_term() in guard.c. */
static int begin_term_at_start(struct guard *guard, raft_term *term, raft_id *voted_for)
{
    const struct guard_configuration *last = guard_members_last(&guard->members);
    int r;

    if (last == NULL || !guard_is_only_voter(&last->configuration, guard->raft->id))
        return 0;
    guard_fire(guard, GUARD_RULE_TERM_BEGUN);
    r = guard_store_own_term(guard, *term + 1);
    if (r != 0) {
        guard_fire(guard, GUARD_RULE_METADATA_FAILED);
        return guard_pass_error(guard, r);
    }
    (*term)++;
    *voted_for = guard->raft->id;
    return 0;
}

int guard_disk_load(struct raft_io *io, raft_term *term, raft_id *voted_for, struct raft_snapshot **snapshot,
                    raft_index *start_index, struct raft_entry *entries[], size_t *count)
{
    struct guard *guard = io->impl;
    int r = guard->inner->load(guard->inner, term, voted_for, snapshot, start_index, entries, count);

    if (r != 0)
        return guard_pass_error(guard, r);
    guard->stored = (struct guard_position){0};
    if (*count > 0)
        guard->stored =
            (struct guard_position){.index = *start_index + *count - 1, .term = (*entries)[*count - 1].term};
    else if (*snapshot != NULL)
        guard->stored = (struct guard_position){.index = (*snapshot)->index, .term = (*snapshot)->term};
    guard->next_index = guard->stored.index + 1;
    guard_members_load(&guard->members, *snapshot, *start_index, *entries, *count);
    if (guard->callbacks.on_loaded != NULL)
        r = guard->callbacks.on_loaded(guard->data, *term, guard->stored.index);
    if (r == 0)
        r = begin_term_at_start(guard, term, voted_for);
    if (r != 0)
        free_loaded(*snapshot, *entries, *count);
    return r;
}
