/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "base/libexec.h"

#include <libgen.h>
#include <limits.h>
#include <stdio.h>
#include <unistd.h>

static char directory[PATH_MAX] = LIBEXEC_DIR;

#ifdef RELOCATABLE
static void __attribute__((constructor)) relocate(void)
{
    char program[PATH_MAX] = "";

    if (readlink("/proc/self/exe", program, sizeof program - 1) > 0)
        snprintf(directory, sizeof directory, "%s/libexec", dirname(dirname(program)));
}
#endif

const char *libexec_directory(void)
{
    return directory;
}
