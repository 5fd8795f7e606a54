/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/files/upload.h"

#include <stdlib.h>

#include "base/alloc.h"
#include "base/size.h"
#include "fleetctl/files/store_upload.h"
#include "fleetctl/output/output.h"
#include "protocol/base64.h"
#include "protocol/file_limits.h"
#include "units/quadlet/names.h"

#define LEVEL_CONTAINERS 10

struct upload {
    struct ctl *ctl;
    json_t *missing; /* The hashes that are yet to be sent, as keys. */
    json_t *batch;   /* The files of the next request. */
    size_t batch_bytes;
};

static void upload_done(struct upload *upload)
{
    json_decref(upload->missing);
    json_decref(upload->batch);
}

static int refuse_old_cluster(const char *place, struct err *err)
{
    return err_set(err, -EPROTO,
                   "%s names files below %%Y/, which requires fleet 2.9.0 or newer on all machines (fleetctl "
                   "list-machines shows the older ones)",
                   place);
}

/* ---- which files the cluster lacks ---- */

static int ask(struct upload *upload, json_t *hashes, struct err *err)
{
    _cleanup_(json_decrefp) json_t *body = json_pack("{s:O}", "hashes", hashes), *reply = NULL;
    const int r = ctl_api_call(upload->ctl->api, "POST", "missing-files", body, 0, &reply, err);

    JSON_FOREACH (hash, json_object_get(reply, "missing"))
        json_object_set_new(upload->missing, json_string_value(hash), json_true());
    json_array_clear(hashes);
    return r;
}

static int ask_for_all(struct upload *upload, const struct strlist *hashes, struct err *err)
{
    _cleanup_(json_decrefp) json_t *part = json_array();
    int r = 0;

    for (size_t i = 0; i < hashes->count && r == 0; i++) {
        json_array_append_new(part, json_string(hashes->items[i]));
        if (json_array_size(part) == API_FILES_MAX || i + 1 == hashes->count)
            r = ask(upload, part, err);
    }
    return r;
}

static void add_hashes(const struct local_file *unit, struct strlist *hashes)
{
    const struct manifest *manifest = &unit->tree.manifest;

    strlist_add(hashes, manifest_of_unit(unit->file));
    for (size_t i = 0; i < manifest->count; i++)
        if (manifest_entry_is_small(&manifest->entries[i]))
            strlist_add(hashes, manifest->entries[i].hash);
}

/* ---- sending ---- */

static int flush(struct upload *upload, struct err *err)
{
    _cleanup_(json_decrefp) json_t *body = json_pack("{s:O}", "files", upload->batch);
    const int r = json_array_size(upload->batch) > 0
                      ? ctl_api_call(upload->ctl->api, "POST", "files", body, 0, NULL, err)
                      : 0;

    json_array_clear(upload->batch);
    upload->batch_bytes = 0;
    return r;
}

static int add_to_batch(struct upload *upload, const char *bytes, size_t size, struct err *err)
{
    _cleanup_(freep) char *text = base64_from_bytes(bytes, size);
    const bool is_full =
        upload->batch_bytes + size > API_FILES_BYTES_MAX || json_array_size(upload->batch) == API_FILES_MAX;
    const int r = is_full ? flush(upload, err) : 0;

    json_array_append_new(upload->batch, json_string(text));
    upload->batch_bytes += size;
    return r;
}

/* True once for each hash that the cluster lacks. */
static bool take_missing(struct upload *upload, const char *hash)
{
    return json_object_del(upload->missing, hash) == 0;
}

static int send_small(struct upload *upload, const struct local_tree *tree, struct err *err)
{
    _cleanup_(freep) char *manifest = NULL;
    size_t size;
    int r = 0;

    for (size_t i = 0; i < tree->manifest.count && r == 0; i++) {
        const struct manifest_entry *entry = &tree->manifest.entries[i];
        _cleanup_(strbuf_done) struct strbuf bytes = {0};

        if (!manifest_entry_is_small(entry) || !take_missing(upload, entry->hash))
            continue;
        r = local_tree_load(tree, entry, &bytes, err);
        if (r == 0)
            r = add_to_batch(upload, bytes.text, bytes.size, err);
    }
    if (r < 0 || !take_missing(upload, tree->hash))
        return r;
    manifest = manifest_encode(&tree->manifest, &size);
    return add_to_batch(upload, manifest, size, err);
}

static struct store_source source_of(const struct local_tree *tree, const struct manifest_entry *entry)
{
    const bool is_of_image = image_files_have(tree->image, entry->path);

    return (struct store_source){.path = local_tree_path(tree, entry),
                                 .name = is_of_image ? "a part of an image" : entry->path,
                                 .hash = entry->hash,
                                 .size = entry->size,
                                 .is_of_image = is_of_image,
                                 .fd = is_of_image ? image_files_descriptor(tree->image, entry->hash) : -1};
}

/* 'places' has the index in 'sources' for each hash. A layer counts as sent for the first image that has it.
 */
static void print_image(const struct image_files *image, const struct store_source *sources, json_t *places,
                        bool dry_run)
{
    _cleanup_(freep) char *sent = NULL, *size = NULL;
    uint64_t sent_bytes = 0, bytes = 0;

    for (size_t i = 0; i < image->manifest.count; i++) {
        const struct manifest_entry *entry = &image->manifest.entries[i];
        const json_int_t place = ctl_api_number(places, entry->hash);

        bytes += entry->size;
        if (json_object_del(places, entry->hash) == 0 && sources[place].was_missing)
            sent_bytes += dry_run ? entry->size : sources[place].sent_bytes;
    }
    sent = size_format(sent_bytes);
    size = size_format(bytes);
    print_error("Built %s; %s %s of %s", image->name, dry_run ? "would send up to" : "sent", sent, size);
}

static int send_large(struct ctl *ctl, const struct local_file *const *units, size_t count, bool dry_run,
                      struct err *err)
{
    _cleanup_(json_decrefp) json_t *seen = json_object();
    _cleanup_(freep) struct store_source *sources = NULL;
    _cleanup_(name_set_done) struct name_set printed = {0};
    size_t source_count = 0, capacity = 0;
    int r;

    for (size_t i = 0; i < count; i++)
        for (size_t j = 0; j < units[i]->tree.manifest.count; j++) {
            const struct manifest_entry *entry = &units[i]->tree.manifest.entries[j];

            if (!entry->is_large || json_object_get(seen, entry->hash) != NULL)
                continue;
            json_object_set_new(seen, entry->hash, json_integer((json_int_t)source_count));
            GROW(sources, capacity, source_count + 1);
            sources[source_count++] = source_of(&units[i]->tree, entry);
        }
    r = store_upload(ctl, sources, source_count, dry_run, err);
    for (size_t i = 0; i < count && r == 0 && sources != NULL; i++)
        if (units[i]->image != NULL && units[i]->image->name != NULL &&
            name_set_add(&printed, units[i]->image->name))
            print_image(units[i]->image, sources, seen, dry_run);
    for (size_t i = 0; i < source_count; i++)
        free(sources[i].path);
    return r;
}

/* ---- a command ---- */

static const char *place_of(const struct files_to_send *files, size_t index)
{
    return files->places != NULL ? files->places->items[index] : files->units[index]->path;
}

/* The output of "fleetctl cat" names a manifest, and has no files beside it. */
static int check_kept(const struct upload *upload, const struct local_file *unit, const char *place,
                      struct err *err)
{
    const char *hash = manifest_of_unit(unit->file);

    if (hash == NULL || unit->tree.manifest.count > 0 || json_object_get(upload->missing, hash) == NULL)
        return 0;
    return err_set(
        err, -EINVAL,
        "%s: the files that it names below %%Y/ are neither beside it nor in the cluster: copy them "
        "into its directory",
        place);
}

bool files_are_large(const struct local_file *const *units, size_t count)
{
    for (size_t i = 0; i < count; i++)
        for (size_t j = 0; j < units[i]->tree.manifest.count; j++)
            if (units[i]->tree.manifest.entries[j].is_large)
                return true;
    return false;
}

/* An older fleetd would store a Quadlet file as a service that cannot start. */
static int check_quadlets(const struct files_to_send *files, struct err *err)
{
    _cleanup_(json_decrefp) json_t *level = NULL;
    size_t i = 0;
    int r;

    while (i < files->count && quadlet_stored_name(files->units[i]->file) == NULL)
        i++;
    if (i == files->count)
        return 0;
    r = ctl_api_call(files->ctl->api, "GET", "level", NULL, 0, &level, err);
    if (r < 0 && r != -ENOENT)
        return r;
    if (ctl_api_number(level, "level") >= LEVEL_CONTAINERS)
        return 0;
    return err_set(err, -EPROTO,
                   "%s is a Quadlet file, which requires fleet 2.10.0 or newer on all machines (fleetctl "
                   "list-machines shows the older ones)",
                   place_of(files, i));
}

/* Returns the place of the first unit with files, or NULL. */
static const char *list_hashes(const struct files_to_send *files, struct strlist *ret)
{
    const char *first = NULL;

    for (size_t i = files->count; i-- > 0;)
        if (manifest_of_unit(files->units[i]->file) != NULL) {
            add_hashes(files->units[i], ret);
            first = place_of(files, i);
        }
    return first;
}

void files_expect_upload(const struct files_to_send *files)
{
    _cleanup_(strlist_done) struct strlist hashes = {0};
    _cleanup_(json_decrefp) json_t *body = NULL;

    if (!ctl_api_reads_ahead(files->ctl->api) || list_hashes(files, &hashes) == NULL ||
        hashes.count > API_FILES_MAX)
        return;
    body = json_pack("{s:o}", "hashes", ctl_api_array(&hashes));
    ctl_api_expect(files->ctl->api, "POST", "missing-files", body);
}

int files_upload(struct files_to_send *files, bool dry_run, struct err *err)
{
    struct ctl *ctl = files->ctl;
    const struct local_file *const *units = files->units;
    const size_t count = files->count;
    _cleanup_(upload_done) struct upload upload = {
        .ctl = ctl, .missing = json_object(), .batch = json_array()};
    _cleanup_(strlist_done) struct strlist hashes = {0};
    const char *first;
    int r = check_quadlets(files, err);

    if (r < 0)
        return r;
    first = list_hashes(files, &hashes);
    if (first == NULL)
        return 0;
    r = ask_for_all(&upload, &hashes, err);
    files->exist = true;
    files->were_missing = json_object_size(upload.missing) > 0;
    if (r == -ENOENT || r == -EEXIST)
        return refuse_old_cluster(first, err);
    for (size_t i = 0; i < count && r == 0; i++)
        r = check_kept(&upload, units[i], place_of(files, i), err);
    if (r == 0)
        r = send_large(ctl, units, count, dry_run, err);
    for (size_t i = 0; i < count && r == 0 && !dry_run; i++)
        r = send_small(&upload, &units[i]->tree, err);
    if (r == 0)
        r = flush(&upload, err);
    return r == -ENOENT || r == -EEXIST ? -EINVAL : r;
}
