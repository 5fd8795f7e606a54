/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "raftstore/registry/files.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include <utlist.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "raftstore/registry/state.h"

#define FILE_OVERHEAD 256u /* Bytes that each file counts for beyond its own. */

static struct registry_file *find(const struct registry *registry, const char *hash)
{
    struct registry_file *file;

    HASH_FIND_STR(registry->files, hash, file);
    return file;
}

const struct registry_file *registry_file(const struct registry *registry, const char *hash)
{
    return find(registry, hash);
}

const struct manifest *registry_manifest_of(const struct registry_content *content)
{
    return content->manifest != NULL ? &content->manifest->manifest : NULL;
}

/* ---- the life of a file ---- */

static struct registry_file *add(struct registry *registry, const char *hash, ProtobufCBinaryData data)
{
    Fleet__SnapshotFile message = FLEET__SNAPSHOT_FILE__INIT;
    struct registry_file *file = NEW0(struct registry_file);

    memcpy(file->hash, hash, sizeof file->hash);
    message.hash = file->hash;
    message.data = data;
    file->record = registry_pack_record(RECORD_KIND(FILE), &message.base, &file->record_size);
    file->size = data.len;
    file->bytes = file->record + file->record_size - data.len; /* They are the last field. */
    HASH_ADD_STR(registry->files, hash, file);
    registry->file_bytes += file->size + FILE_OVERHEAD;
    return file;
}

static bool is_kept(const struct registry_file *file)
{
    return file->uses > 0 || file->is_upload;
}

static void free_if_unused(struct registry_file *file)
{
    if (is_kept(file) || file->pins > 0)
        return;
    free(file->record);
    free(file);
}

static void remove_if_unused(struct registry *registry, struct registry_file *file)
{
    if (is_kept(file))
        return;
    assert(registry->files != NULL);
    HASH_DEL(registry->files, file);
    registry->file_bytes -= file->size + FILE_OVERHEAD;
    free_if_unused(file);
}

void registry_file_unpin(struct registry_file *file)
{
    assert(file->pins > 0);
    file->pins--;
    free_if_unused(file);
}

static void unlist_upload(struct registry *registry, struct registry_file *file)
{
    if (file->is_upload)
        DL_DELETE(registry->uploads, file);
    file->is_upload = false;
}

static void list_upload(struct registry *registry, struct registry_file *file, uint64_t wall_ms)
{
    unlist_upload(registry, file);
    file->is_upload = true;
    file->upload_wall_ms = wall_ms;
    DL_APPEND(registry->uploads, file);
}

static void drop_oldest_upload(struct registry *registry)
{
    struct registry_file *file = registry->uploads;

    unlist_upload(registry, file);
    remove_if_unused(registry, file);
}

/* An upload from the future was stamped by a wrong clock. */
static void expire_uploads(struct registry *registry)
{
    while (registry->uploads != NULL &&
           (registry->uploads->upload_wall_ms + REGISTRY_UPLOAD_MS < registry->wall_ms ||
            registry->uploads->upload_wall_ms > registry->wall_ms + REGISTRY_UPLOAD_MS))
        drop_oldest_upload(registry);
}

void registry_uploads_clear(struct registry *registry)
{
    while (registry->uploads != NULL)
        drop_oldest_upload(registry);
}

static void use(struct registry *registry, struct registry_file *file)
{
    file->uses++;
    unlist_upload(registry, file);
}

static void release(struct registry *registry, struct registry_file *file)
{
    assert(file != NULL && file->uses > 0);
    file->uses--;
    remove_if_unused(registry, file);
}

/* ---- manifests ---- */

int registry_read_manifest(const struct registry *registry, const char *hash, struct manifest *ret,
                           struct err *err)
{
    _cleanup_(manifest_done) struct manifest manifest = {0};
    const struct registry_file *file = find(registry, hash);
    int r;

    if (file == NULL)
        return err_set(err, -ENODATA, "the cluster does not have its files (manifest %.12s)", hash);
    r = manifest_parse(file->bytes, file->size, &manifest, err);
    if (r < 0)
        return err_prefix(err, r, "manifest %.12s", hash);
    for (size_t i = 0; i < manifest.count; i++) {
        const struct manifest_entry *entry = &manifest.entries[i];

        file = find(registry, entry->hash);
        if (manifest_entry_is_small(entry) && (file == NULL || file->size != entry->size))
            return err_set(err, -ENODATA, "the cluster does not have its file %s", entry->path);
    }
    *ret = manifest;
    manifest = (struct manifest){0};
    return 0;
}

/* The manifest gets its first unit file. */
static bool manifest_acquire(struct registry *registry, struct registry_file *file)
{
    if (registry_read_manifest(registry, file->hash, &file->manifest, NULL) < 0)
        return false;
    use(registry, file);
    for (size_t i = 0; i < file->manifest.count; i++)
        if (manifest_entry_is_small(&file->manifest.entries[i]))
            use(registry, find(registry, file->manifest.entries[i].hash));
    return true;
}

/* The manifest has lost its last unit file. */
static void manifest_release(struct registry *registry, struct registry_file *file)
{
    for (size_t i = 0; i < file->manifest.count; i++)
        if (manifest_entry_is_small(&file->manifest.entries[i]))
            release(registry, find(registry, file->manifest.entries[i].hash));
    manifest_done(&file->manifest);
    release(registry, file);
}

static struct registry_file *find_named(const struct registry *registry, const void *text, size_t size)
{
    char hash[FILE_HASH_SIZE];

    return registry->files != NULL && manifest_of_text(text, size, hash) ? find(registry, hash) : NULL;
}

struct registry_file *registry_manifest_get(struct registry *registry, const void *text, size_t size)
{
    char hash[FILE_HASH_SIZE];
    struct registry_file *file;

    if (!manifest_of_text(text, size, hash))
        return NULL;
    file = find(registry, hash);
    if (file == NULL || (file->units == 0 && !manifest_acquire(registry, file))) {
        registry->may_lack_files = true;
        return NULL;
    }
    file->units++;
    return file;
}

void registry_manifest_put(struct registry *registry, struct registry_file *file)
{
    if (file != NULL && --file->units == 0)
        manifest_release(registry, file);
}

/* ---- commands ---- */

/* An older leader may have stored a unit file that names a manifest. It gets its files as soon as they are
 * there, as it would on a replica that restores a snapshot. */
static void give_files_to_older_units(struct registry *registry)
{
    if (!registry->may_lack_files)
        return;
    registry->may_lack_files = false;
    for (struct registry_content *content = registry->contents; content != NULL; content = content->hh.next)
        if (content->manifest == NULL)
            content->manifest = registry_manifest_get(registry, content->text, content->text_size);
}

int registry_apply_store_files(struct registry *registry, const Fleet__StoreFiles *command)
{
    uint64_t bytes = 0;

    expire_uploads(registry);
    for (size_t i = 0; i < command->n_files; i++)
        bytes += command->files[i].len + FILE_OVERHEAD;
    if (registry->file_bytes + bytes > REGISTRY_FILES_BYTES_MAX)
        return registry_refuse(registry, -ENOSPC,
                               "the small files of all revisions would exceed %" PRIu64
                               " MiB: destroy units that are no longer needed",
                               REGISTRY_FILES_BYTES_MAX / 1024 / 1024);
    registry->version++;
    for (size_t i = 0; i < command->n_files; i++) {
        char hash[FILE_HASH_SIZE];
        struct registry_file *file;

        file_hash(command->files[i].data, command->files[i].len, hash);
        file = find(registry, hash);
        list_upload(registry, file != NULL ? file : add(registry, hash, command->files[i]),
                    registry->wall_ms);
    }
    give_files_to_older_units(registry);
    return 0;
}

static int check_change(struct registry *registry, const Fleet__UnitChange *change)
{
    _cleanup_(manifest_done) struct manifest manifest = {0};
    const struct registry_file *file;
    char hash[FILE_HASH_SIZE];
    struct err err = {0};
    int r;

    if (!manifest_of_text((const char *)change->text.data, change->text.len, hash))
        return 0;
    file = find(registry, hash);
    r = file != NULL && file->units > 0 ? 0 : registry_read_manifest(registry, hash, &manifest, &err);
    return r < 0 ? registry_refuse(registry, -EINVAL, "unit %s: %s", change->name, err.text) : 0;
}

int registry_files_begin_command(struct registry *registry, const Fleet__ChangeUnits *command)
{
    if (registry->level < FEATURE_LEVEL_APPLICATIONS)
        return 0;
    for (size_t i = 0; i < command->n_changes; i++) {
        const int r = check_change(registry, command->changes[i]);

        if (r < 0)
            return r;
    }
    for (size_t i = 0; i < command->n_changes; i++)
        registry_manifest_get(registry, command->changes[i]->text.data, command->changes[i]->text.len);
    return 0;
}

void registry_files_end_command(struct registry *registry, const Fleet__ChangeUnits *command)
{
    if (registry->level < FEATURE_LEVEL_APPLICATIONS)
        return;
    for (size_t i = 0; i < command->n_changes; i++)
        registry_manifest_put(
            registry, find_named(registry, command->changes[i]->text.data, command->changes[i]->text.len));
    expire_uploads(registry);
}

/* ---- restoring ---- */

int registry_restore_file(struct registry *registry, const Fleet__SnapshotRecord *record, struct err *err)
{
    const Fleet__SnapshotFile *message = record->file;
    char hash[FILE_HASH_SIZE];

    file_hash(message->data.data, message->data.len, hash);
    if (!streq(hash, message->hash) || find(registry, hash) != NULL)
        return err_set(err, -EBADMSG, "the snapshot has an invalid file: it is damaged");
    list_upload(registry, add(registry, hash, message->data), 0);
    return 0;
}

int registry_restore_uploads(struct registry *registry, const Fleet__SnapshotHeader *header, struct err *err)
{
    for (size_t i = 0; i < header->n_uploads; i++) {
        struct registry_file *file = find(registry, header->uploads[i]->hash);

        if (file == NULL)
            return err_set(err, -EBADMSG, "the snapshot lacks an uploaded file: it is damaged");
        list_upload(registry, file, header->uploads[i]->wall_ms);
    }
    return 0;
}
