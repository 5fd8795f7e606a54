/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "base/podman_generator.h"

#include <sys/stat.h>

#include "base/cleanup.h"

#define BELOW(top) top "/systemd/system-generators/podman-system-generator"

const char *podman_generator_find(void)
{
    static const char *const paths[] = {BELOW("/run"), BELOW("/etc"), BELOW("/usr/local/lib"),
                                        BELOW("/usr/lib"), BELOW("/lib")};
    struct stat file;

    for (size_t i = 0; i < ARRAY_SIZE(paths); i++)
        if (stat(paths[i], &file) == 0 && S_ISREG(file.st_mode) && file.st_size > 0 &&
            (file.st_mode & S_IXUSR) != 0)
            return paths[i];
    return PODMAN_GENERATOR_DEFAULT;
}
