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

#define DROPIN "00-fleet-needs.conf"
/* fleet 2.6 and 2.7 wrote these two: a drop-in with EnvironmentFile=, and that file. */
#define OLD_DROPIN    "60-fleet-needs.conf"
#define OLD_VARIABLES "60-fleet-needs.env"

static char *path_of(const char *directory, const char *unit, const char *file)
{
    return xasprintf("%s/%s.d/%s", directory, unit, file);
}

static bool has_file(const char *directory, const char *unit, const char *file)
{
    _cleanup_(freep) char *path = path_of(directory, unit, file);

    return access(path, F_OK) == 0;
}

static void remove_file(const char *directory, const char *unit, const char *file)
{
    _cleanup_(freep) char *path = path_of(directory, unit, file);

    unlink(path);
}

bool agent_environment_exists(const char *directory, const char *unit)
{
    return has_file(directory, unit, DROPIN) || has_file(directory, unit, OLD_DROPIN);
}

/* The variables hold DNS names and numbers, which need no quotes. */
static char *dropin_text(const char *variables)
{
    _cleanup_(strlist_done) struct strlist lines = {0};
    struct strbuf text = {0};

    strlist_add_split(&lines, variables, '\n');
    strbuf_add(&text, "# Made by fleetd, for Needs=.\n[Service]\n");
    for (size_t i = 0; i < lines.count; i++)
        strbuf_addf(&text, "Environment=%s\n", lines.items[i]);
    return strbuf_take(&text);
}

int agent_environment_write(const char *directory, const char *unit, const char *text, struct err *err)
{
    _cleanup_(freep) char *dropin_directory = path_of(directory, unit, ""), *dropin = dropin_text(text);
    _cleanup_(closep) int fd = -1;
    int r = file_make_directory(dropin_directory);

    if (r < 0)
        return err_set(err, r, "cannot create %s: %s", dropin_directory, strerror(-r));
    fd = open(dropin_directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC | O_NOFOLLOW);
    if (fd < 0)
        return err_set(err, -errno, "cannot open %s: %s", dropin_directory, strerror(errno));
    if (agent_files_compare(fd, DROPIN, dropin, strlen(dropin), &(struct agent_file_id){0}) ==
        AGENT_CONTENT_SAME)
        return 0;
    r = agent_files_write(fd, DROPIN, dropin, strlen(dropin), false, err);
    if (r < 0)
        return r;
    remove_file(directory, unit, OLD_DROPIN); /* systemd reads OLD_VARIABLES until it is reloaded. */
    return 1;
}

void agent_environment_remove(const char *directory, const char *unit)
{
    _cleanup_(freep) char *dropin_directory = xasprintf("%s/%s.d", directory, unit);

    remove_file(directory, unit, DROPIN);
    remove_file(directory, unit, OLD_DROPIN);
    remove_file(directory, unit, OLD_VARIABLES);
    rmdir(dropin_directory); /* Fails if the directory has other files. */
}
