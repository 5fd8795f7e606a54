/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/files/environment.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/file.h"
#include "base/str.h"
#include "fleetd/agent/files/unit_files.h"

#define DROPIN    "60-fleet-needs.conf"
#define VARIABLES "60-fleet-needs.env"

static char *path_of(const char *directory, const char *unit, const char *file)
{
    return xasprintf("%s/%s.d/%s", directory, unit, file);
}

bool agent_environment_exists(const char *directory, const char *unit)
{
    _cleanup_(freep) char *dropin = path_of(directory, unit, DROPIN);

    return access(dropin, F_OK) == 0;
}

/* EnvironmentFile= takes a pattern with specifiers, and a unit's name may have backslashes. */
static char *dropin_text(const char *variables)
{
    struct strbuf text = {0};

    strbuf_add(&text, "# Made by fleetd, for Needs=.\n[Service]\nEnvironmentFile=-");
    for (const char *p = variables; *p != '\0'; p++) {
        if (*p == '\\' || *p == '%')
            strbuf_add_bytes(&text, p, 1);
        strbuf_add_bytes(&text, p, 1);
    }
    strbuf_add(&text, "\n");
    return strbuf_take(&text);
}

int agent_environment_write(const char *directory, const char *unit, const char *text, struct err *err)
{
    _cleanup_(freep) char *folder = path_of(directory, unit, ""),
                          *variables = path_of(directory, unit, VARIABLES), *dropin = dropin_text(variables);
    _cleanup_(closep) int fd = -1;
    int r = file_make_directory(folder);

    if (r < 0)
        return err_set(err, r, "cannot make %s: %s", folder, strerror(-r));
    fd = open(folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC | O_NOFOLLOW);
    if (fd < 0)
        return err_set(err, -errno, "cannot open %s: %s", folder, strerror(errno));
    r = agent_files_write(fd, VARIABLES, text, strlen(text), false, err);
    if (r < 0 || agent_environment_exists(directory, unit))
        return r;
    return agent_files_write(fd, DROPIN, dropin, strlen(dropin), false, err);
}

void agent_environment_remove(const char *directory, const char *unit)
{
    _cleanup_(freep) char *folder = xasprintf("%s/%s.d", directory, unit),
                          *variables = path_of(directory, unit, VARIABLES),
                          *dropin = path_of(directory, unit, DROPIN);

    unlink(dropin);
    unlink(variables);
    rmdir(folder); /* Fails if the directory has other files. */
}
