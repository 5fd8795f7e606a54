/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/files/image_files.h"

void image_files_done(void *data)
{
    struct image_files *image = data;

    NAME_MAP_FOREACH (int, fd, &image->descriptors)
        closep(fd);
    name_map_done(&image->descriptors, NULL);
    manifest_done(&image->manifest);
    free(TAKE_PTR(image->name));
}

void image_files_add(struct image_files *image, const struct manifest_entry *entry, int fd)
{
    manifest_add(&image->manifest, entry);
    if (fd >= 0)
        *NAME_MAP_ENSURE(&image->descriptors, entry->hash, int) = fd;
}

int image_files_descriptor(const struct image_files *image, const char *hash)
{
    const int *fd = name_map_get(&(image->source ?: image)->descriptors, hash);

    return fd != NULL ? *fd : -1;
}

bool image_files_have(const struct image_files *image, const char *path)
{
    return image != NULL && manifest_has(&image->manifest, path);
}
