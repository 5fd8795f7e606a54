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
#include "base/libexec.h"
#include "base/str.h"
#include "fleetd/agent/files/log_limit.h"
#include "fleetd/agent/files/unit_files.h"
#include "fleetd/agent/jobs/recorder_name.h"
#include "fleetd/agent/sandbox.h"
#include "units/exec_line.h"

#define FILE_NAME "50-fleet.conf"
#define HEADER    "# Made by fleetd. token=%" PRIu64 " stop_ms=%" PRIu64 " form=%d"
#define JOB       " job=%" PRIu64 " hash=%s"
#define EARLIER   " earlier=%s/%" PRIu64 "/%s"

/* The version of the text below. fleetd 2.0 wrote none. Form 2 added a command to jobs. The recorder of form
 * 3 had all of root's privileges. That of form 4 did not wait for the shared recorder. */
static int form_of(const struct agent_dropin *dropin)
{
    return dropin->job > 0 ? 5 : 2;
}

static char *dropin_directory_of(const char *directory, const char *unit)
{
    return xasprintf("%s/%s.d", directory, unit);
}

struct agent_dropin agent_dropin_read(const char *directory, const char *unit)
{
    _cleanup_(freep) char *dropin_directory = dropin_directory_of(directory, unit),
                          *path = xasprintf("%s/" FILE_NAME, dropin_directory);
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
    dropin.old = form < form_of(&dropin);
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

/* What the unit files of all recorders have in common, up to the command's first argument. Without default
 * dependencies a recorder also runs during a shutdown, and it never delays the job. A stop lets it finish:
 * SIGCONT does not end it. */
static void add_recorder_settings(struct strbuf *text, const char *notes)
{
    const char *slash = strrchr(notes, '/'); /* The recorder may have to create the directory. */
    _cleanup_(freep) char *parent = xstrndup(notes, slash != NULL ? (size_t)(slash - notes) + 1 : 0),
                          *writable = exec_line_quote(parent, false);

    strbuf_add(text, "After=local-fs.target\nDefaultDependencies=no\nIgnoreOnIsolate=yes\n"
                     "RefuseManualStop=yes\nStartLimitIntervalSec=0\nCollectMode=inactive-or-failed\n"
                     "\n[Service]\nType=oneshot\nKillSignal=SIGCONT\nTimeoutSec=90s\n"
                     "SyslogLevel=err\nLogLevelMax=err\n");
    sandbox_add_limits(text, PROCESS_RECORDER, writable);
    strbuf_addf(text, "ExecStart=-%s/fleet-job-done", libexec_directory());
    add_argument(text, notes);
}

static int write_shared_recorder(int fd, const char *notes, struct err *err)
{
    _cleanup_(strbuf_done) struct strbuf text = {0};
    struct agent_file_id id = {0};

    strbuf_add(&text, "# Made by fleetd.\n[Unit]\nDescription=Record the successes of short jobs\n");
    add_recorder_settings(&text, notes);
    strbuf_add(&text, " --shared\n");
    if (agent_files_compare(fd, RECORDER_SHARED, text.text, text.size, &id) == AGENT_CONTENT_SAME)
        return 0;
    return agent_files_write(fd, RECORDER_SHARED, text.text, text.size, false, err);
}

/* The unit file of the job's recorder (jobs/recorder.h). */
static void add_recorder(struct strbuf *text, const char *unit, const struct agent_dropin *dropin)
{
    strbuf_addf(text,
                "# Made by fleetd.\n[Unit]\nDescription=Record the success of %s\n"
                "Requires=%s\nAfter=%s " RECORDER_SHARED "\nWants=" RECORDER_SHARED "\n",
                unit, unit, unit);
    add_recorder_settings(text, dropin->notes);
    add_argument(text, unit);
    strbuf_addf(text, " %" PRIu64 " %s", dropin->job, dropin->hash);
    if (dropin->earlier.invocation[0] != '\0')
        strbuf_addf(text, " %s %" PRIu64 " %s", dropin->earlier.invocation, dropin->earlier.generation,
                    dropin->earlier.hash);
    strbuf_add(text, "\n");
}

static char *recorder_path(const char *directory, const char *unit)
{
    return xasprintf("%s/%s", directory, recorder_name(unit).text);
}

static bool recorder_is_intact(const char *directory, const char *unit, const struct agent_dropin *dropin)
{
    _cleanup_(freep) char *path = recorder_path(directory, unit);
    _cleanup_(strbuf_done) struct strbuf text = {0};
    struct agent_file_id id = {0};

    add_recorder(&text, unit, dropin);
    return agent_files_compare(AT_FDCWD, path, text.text, text.size, &id) == AGENT_CONTENT_SAME;
}

/* Removes the recorder if the unit is no job. */
static int write_recorder(const char *directory, const char *unit, const struct agent_dropin *dropin,
                          struct err *err)
{
    _cleanup_(closep) int fd = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    _cleanup_(strbuf_done) struct strbuf text = {0};
    int r;

    if (fd < 0)
        return err_set(err, -errno, "cannot open %s: %s", directory, strerror(errno));
    if (!agent_dropin_notes(dropin))
        return agent_files_remove(fd, recorder_name(unit).text, err);
    r = write_shared_recorder(fd, dropin->notes, err);
    if (r < 0)
        return r;
    add_recorder(&text, unit, dropin);
    return agent_files_write(fd, recorder_name(unit).text, text.text, text.size, false, err);
}

static void add_text(struct strbuf *text, const char *unit, const struct agent_dropin *dropin)
{
    strbuf_addf(text, HEADER, dropin->token, dropin->stop_ms, form_of(dropin));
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
        strbuf_addf(text, "\n[Unit]\nWants=%s\n", recorder_name(unit).text);
}

bool agent_dropin_is_intact(const char *directory, const char *unit, const struct agent_dropin *dropin,
                            struct agent_file_id *id)
{
    _cleanup_(freep) char *path = xasprintf("%s/%s.d/" FILE_NAME, directory, unit);
    _cleanup_(strbuf_done) struct strbuf text = {0};

    add_text(&text, unit, dropin);
    return agent_files_compare(AT_FDCWD, path, text.text, text.size, id) == AGENT_CONTENT_SAME &&
           (!agent_dropin_notes(dropin) || recorder_is_intact(directory, unit, dropin));
}

int agent_dropin_write(const char *directory, const char *unit, const struct agent_dropin *dropin,
                       struct err *err)
{
    _cleanup_(freep) char *dropin_directory = dropin_directory_of(directory, unit);
    _cleanup_(strbuf_done) struct strbuf text = {0};
    _cleanup_(closep) int fd = -1;
    int r;

    r = file_make_directory(directory); /* A user's systemd makes it with its first link. */
    if (r >= 0)
        r = file_make_directory(dropin_directory);
    if (r < 0)
        return err_set(err, r, "cannot create %s: %s", dropin_directory, strerror(-r));
    fd = open(dropin_directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC | O_NOFOLLOW);
    if (fd < 0)
        return err_set(err, -errno, "cannot open %s: %s", dropin_directory, strerror(errno));
    r = write_recorder(directory, unit, dropin, err);
    if (r < 0)
        return r;
    log_limit_set(directory, unit, dropin->unlimited_log);
    add_text(&text, unit, dropin);
    return agent_files_write(fd, FILE_NAME, text.text, text.size, false, err);
}

int agent_dropin_remove(const char *directory, const char *unit, struct err *err)
{
    _cleanup_(freep) char *dropin_directory = dropin_directory_of(directory, unit),
                          *path = xasprintf("%s/" FILE_NAME, dropin_directory),
                          *recorder = recorder_path(directory, unit);

    log_limit_release(directory, unit);
    unlink(recorder);
    if (unlink(path) < 0 && errno != ENOENT && errno != ENOTDIR)
        return err_set(err, -errno, "cannot remove %s: %s", path, strerror(errno));
    rmdir(dropin_directory); /* Fails if the directory has other files. */
    return 0;
}
