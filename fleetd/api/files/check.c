/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/api/files/check.h"

#include "base/cleanup.h"
#include "raftstore/registry/contents.h"
#include "raftstore/registry/files.h"
#include "units/files/named_paths.h"
#include "units/name.h"
#include "units/quadlet/check.h"

static bool predates_files(const struct registry *registry, const char *name)
{
    const struct registry_unit *unit = name != NULL ? registry_unit(registry, name) : NULL;
    _cleanup_(unit_file_freep) struct unit_file *file =
        unit != NULL ? registry_content_parse(unit->content) : NULL;

    return file != NULL && named_paths_predate_files(file);
}

static int check_without_manifest(const struct registry *registry, const char *name,
                                  const struct unit_file *file, struct err *err)
{
    _cleanup_(freep) char *template = NULL;

    if (registry_level(registry) < FEATURE_LEVEL_APPLICATIONS ||
        named_paths_check(file, &(struct manifest){0}, err) == 0)
        return 0;
    template = unit_name_template(name);
    if (predates_files(registry, name) || predates_files(registry, template))
        return 0;
    return err_prefix(err, -EINVAL, "the request has no files (fleetctl sends them since version %s)",
                      level_row(FEATURE_LEVEL_APPLICATIONS)->version);
}

/* The registry and the agents search the text for the hash. They must find what the options say. */
static bool names_one_manifest(const struct unit_file *file, const char *hash)
{
    size_t size;
    _cleanup_(freep) char *text = unit_file_serialize(file, &size);
    char found[FILE_HASH_SIZE];

    return manifest_of_text(text, size, found) ? hash != NULL && streq(found, hash) : hash == NULL;
}

void known_manifests_done(struct known_manifests *known)
{
    for (size_t i = 0; i < KNOWN_MANIFESTS_MAX; i++)
        manifest_done(&known->items[i].manifest);
}

int api_files_check_size(const struct registry *registry, uint64_t size, struct err *err)
{
    if (size <= MANIFEST_OLD_FILE_MAX || registry_level(registry) >= FEATURE_LEVEL_IMAGES)
        return 0;
    return err_set(err, -EINVAL,
                   "a file of more than 1 GiB requires fleet %s or newer on all machines (fleetctl "
                   "list-machines shows the older ones)",
                   level_row(FEATURE_LEVEL_IMAGES)->version);
}

static int find_manifest(const struct registry *registry, const char *hash, struct known_manifests *known,
                         const struct manifest **ret, struct err *err)
{
    _cleanup_(manifest_done) struct manifest manifest = {0};
    struct known_manifest *oldest = &known->items[known->read_count % KNOWN_MANIFESTS_MAX];
    int r;

    for (size_t i = 0; i < KNOWN_MANIFESTS_MAX; i++)
        if (streq(known->items[i].hash, hash)) {
            *ret = &known->items[i].manifest;
            return 0;
        }
    r = registry_read_manifest(registry, hash, &manifest, err);
    for (size_t i = 0; i < manifest.count && r == 0; i++)
        r = api_files_check_size(registry, manifest.entries[i].size, err);
    if (r < 0)
        return r;
    known->read_count++;
    manifest_done(&oldest->manifest);
    oldest->manifest = manifest;
    manifest = (struct manifest){0};
    memcpy(oldest->hash, hash, sizeof oldest->hash);
    *ret = &oldest->manifest;
    return 0;
}

int api_files_check(const struct registry *registry, const char *name, const struct unit_file *file,
                    bool dry_run, struct known_manifests *known, struct err *err)
{
    const struct manifest *manifest = NULL;
    const char *hash = manifest_of_unit(file);
    int r;

    if (!names_one_manifest(file, hash))
        return err_set(err, -EINVAL,
                       "[" MANIFEST_SECTION
                       "] must follow the unit's other sections, and begin with " MANIFEST_OPTION
                       "= and a SHA-256 in hex");
    if (hash == NULL && quadlet_check_companions(file, &(struct manifest){0}, err) < 0)
        return -EINVAL;
    if (hash == NULL)
        return check_without_manifest(registry, name, file, err);
    r = find_manifest(registry, hash, known, &manifest, err);
    if (r == -ENODATA)
        return dry_run ? 0 : -EINVAL;
    if (r >= 0)
        r = quadlet_check_companions(file, manifest, err);
    return r < 0 ? r : named_paths_check(file, manifest, err);
}
