/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/files/dropin.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/file.h"
#include "base/str.h"
#include "fleetd/agent/files/unit_files.h"

#define FILE_NAME "50-fleet.conf"
#define HEADER    "# Made by fleetd. token=%" PRIu64 " stop_ms=%" PRIu64 " form=%d"
#define JOB       " job=%" PRIu64 " hash=%s"
#define EARLIER   " earlier=%s/%" PRIu64 "/%s"
#define FORM      2 /* Grows when the text below changes; fleetd 2.0 wrote no form. */

static char *folder_of(const char *directory, const char *unit)
{
    return xasprintf("%s/%s.d", directory, unit);
}

struct agent_dropin agent_dropin_read(const char *directory, const char *unit)
{
    _cleanup_(freep) char *folder = folder_of(directory, unit), *path = xasprintf("%s/" FILE_NAME, folder);
    _cleanup_(fclosep) FILE *f = fopen(path, "re");
    struct agent_dropin dropin = {0};
    char line[512];
    int form = 1;

    if (f == NULL || fgets(line, sizeof line, f) == NULL ||
        sscanf(line, "# Made by fleetd. token=%" SCNu64 " stop_ms=%" SCNu64 " form=%d", &dropin.token,
               &dropin.stop_ms, &form) < 2)
        return (struct agent_dropin){0};
    if (sscanf(line, "# Made by fleetd. %*s %*s %*s job=%" SCNu64 " hash=%40s", &dropin.job, dropin.hash) !=
        2)
        dropin.job = 0;
    if (sscanf(line, "# Made by fleetd. %*s %*s %*s %*s %*s earlier=%32[0-9a-f]/%" SCNu64 "/%40s",
               dropin.earlier.invocation, &dropin.earlier.generation, dropin.earlier.hash) != 3)
        dropin.earlier = (struct earlier_run){0};
    dropin.old = form < FORM;
    return dropin;
}

/* The section for unit types that run processes. It overrides what the unit's file says (KillMode=process
 * or none, SendSIGKILL=no, another FinalKillSignal=): no process is left when the unit has stopped. */
static void add_section(struct strbuf *text, const char *unit, const struct agent_dropin *dropin)
{
    static const struct {
        const char *suffix, *section, *timeout;
    } map[] = {
        {".service", "Service", "TimeoutStopSec"},
        {".socket", "Socket", "TimeoutSec"},
        {".mount", "Mount", "TimeoutSec"},
        {".swap", "Swap", "TimeoutSec"},
    };

    for (size_t i = 0; i < ARRAY_SIZE(map); i++)
        if (str_has_suffix(unit, map[i].suffix))
            strbuf_addf(text,
                        "\n[%s]\n%s=%" PRIu64 "ms\nKillMode=%s\nSendSIGKILL=yes\nFinalKillSignal=SIGKILL\n"
                        "Environment=FLEET_TOKEN=%" PRIu64 " FLEET_MACHINE_ID=%%m\n",
                        map[i].section, map[i].timeout, dropin->stop_ms,
                        dropin->mixed ? "mixed" : "control-group", dropin->token);
}

/* Adds a path as one argument of a command (systemd.service(5), "COMMAND LINES"). */
static void add_argument(struct strbuf *text, const char *path)
{
    strbuf_add(text, " \"");
    for (; *path != '\0'; path++) {
        if (*path == '%' || *path == '$')
            strbuf_add_bytes(text, path, 1); /* Twice: itself. */
        else if (*path == '"' || *path == '\\')
            strbuf_add(text, "\\");
        strbuf_add_bytes(text, path, 1);
    }
    strbuf_add(text, "\"");
}

/* '-': a full disk must not make the job fail. '+': outside of its sandbox, as root. */
static void add_job(struct strbuf *text, const struct agent_dropin *dropin)
{
    strbuf_add(text, "\n[Service]\nExecStartPost=-+" LIBEXEC_DIR "/fleet-job-done");
    add_argument(text, dropin->notes);
    strbuf_addf(text, " \"%%n\" %" PRIu64 " %s", dropin->job, dropin->hash);
    if (dropin->earlier.invocation[0] != '\0')
        strbuf_addf(text, " %s %" PRIu64 " %s", dropin->earlier.invocation, dropin->earlier.generation,
                    dropin->earlier.hash);
    strbuf_add(text, "\n");
    if (dropin->has_root)
        strbuf_add(text, "RootDirectoryStartOnly=yes\n");
}

static void add_text(struct strbuf *text, const char *unit, const struct agent_dropin *dropin)
{
    strbuf_addf(text, HEADER, dropin->token, dropin->stop_ms, FORM);
    if (dropin->job > 0)
        strbuf_addf(text, JOB, dropin->job, dropin->hash);
    if (dropin->earlier.invocation[0] != '\0')
        strbuf_addf(text, EARLIER, dropin->earlier.invocation, dropin->earlier.generation,
                    dropin->earlier.hash);
    strbuf_add(text, "\n");
    if (dropin->stop_ms > 0) {
        strbuf_add(text, "[Unit]\nBindsTo=fleet-lease.service\nAfter=fleet-lease.service\n");
        add_section(text, unit, dropin);
    }
    if (agent_dropin_notes(dropin))
        add_job(text, dropin);
}

bool agent_dropin_is_intact(const char *directory, const char *unit, const struct agent_dropin *dropin,
                            struct agent_file_id *id)
{
    _cleanup_(freep) char *path = xasprintf("%s/%s.d/" FILE_NAME, directory, unit);
    _cleanup_(strbuf_done) struct strbuf text = {0};

    add_text(&text, unit, dropin);
    return agent_files_compare(AT_FDCWD, path, text.text, text.size, id) == AGENT_CONTENT_SAME;
}

int agent_dropin_write(const char *directory, const char *unit, const struct agent_dropin *dropin,
                       struct err *err)
{
    _cleanup_(freep) char *folder = folder_of(directory, unit);
    _cleanup_(strbuf_done) struct strbuf text = {0};
    _cleanup_(closep) int fd = -1;
    int r;

    r = file_make_directory(directory); /* A user's systemd makes it with its first link. */
    if (r >= 0)
        r = file_make_directory(folder);
    if (r < 0)
        return err_set(err, r, "cannot make %s: %s", folder, strerror(-r));
    fd = open(folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC | O_NOFOLLOW);
    if (fd < 0)
        return err_set(err, -errno, "cannot open %s: %s", folder, strerror(errno));
    add_text(&text, unit, dropin);
    return agent_files_write(fd, FILE_NAME, text.text, text.size, false, err);
}

int agent_dropin_remove(const char *directory, const char *unit, struct err *err)
{
    _cleanup_(freep) char *folder = folder_of(directory, unit), *path = xasprintf("%s/" FILE_NAME, folder);

    if (unlink(path) < 0 && errno != ENOENT && errno != ENOTDIR)
        return err_set(err, -errno, "cannot remove %s: %s", path, strerror(errno));
    rmdir(folder); /* Fails if the directory has other files. */
    return 0;
}
