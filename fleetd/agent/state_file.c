/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/state_file.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/file.h"
#include "base/log.h"
#include "units/name.h"

#define HEADER           "fleet-agent 1\n"
#define BOOT             "boot-id "            /* The second line. fleetd 2.0 skips it, and writes none. */
#define EARLIER_RUN      " earlier-run\n"      /* Since 2.10.2. */
#define STOPS_WITH_LEASE " stops-with-lease\n" /* Since 2.11. */
#define START_SENT       " start-sent\n"       /* Since 3.0. */

struct last_line {
    char name[UNIT_NAME_MAX + 1]; /* "": it has no record. */
    struct agent_record record;
};

/* "NAME restarts COUNT TIME" completes the line before it. Versions before 2.10 skip it. */
static bool parse_restarts(const char *line, struct last_line *last)
{
    char name[UNIT_NAME_MAX + 1], rest;
    uint32_t count;
    uint64_t time_ms;

    if (sscanf(line, "%256s restarts %" SCNu32 " %" SCNu64 " %c", name, &count, &time_ms, &rest) != 3 ||
        !streq(name, last->name))
        return false;
    last->record.restarts = count;
    last->record.restarted_wall_ms = time_ms;
    return true;
}

/* So does "NAME served PORTS STOPPED". Versions before 3.0 skip it. */
static bool parse_served(const char *line, struct last_line *last)
{
    char name[UNIT_NAME_MAX + 1], rest;
    uint64_t ports;
    int has_stopped;

    if (sscanf(line, "%256s served %" SCNu64 " %d %c", name, &ports, &has_stopped, &rest) != 3 ||
        !streq(name, last->name))
        return false;
    last->record.served = (struct agent_served){ports, has_stopped != 0};
    return true;
}

/* So does "NAME relaunch UP STOPPED PAUSE CAUSE WAS_STOPPED". Versions before 3.3 skip it. */
static bool parse_relaunch(const char *line, struct last_line *last)
{
    char name[UNIT_NAME_MAX + 1], rest;
    struct agent_relaunch relaunch = {0};
    unsigned cause, was_stopped;

    if (sscanf(line, "%256s relaunch %" SCNu64 " %" SCNu64 " %" SCNu32 " %u %u %c", name, &relaunch.up_us,
               &relaunch.stopped_us, &relaunch.pause_ms, &cause, &was_stopped, &rest) != 6 ||
        !streq(name, last->name) || cause >= RELAUNCH_CAUSE_COUNT ||
        relaunch.pause_ms > RELAUNCH_PAUSE_MAX_MS)
        return false;
    relaunch.cause = (enum relaunch_cause)cause;
    relaunch.was_stopped = was_stopped != 0;
    last->record.relaunch = relaunch;
    return true;
}

/* So does "NAME FLAG". Versions that do not know the flag skip the line. */
static bool parse_flag(const char *line, const struct last_line *last, const char *flag, bool *ret)
{
    const size_t size = strlen(last->name);

    if (size == 0 || strncmp(line, last->name, size) != 0 || !streq(line + size, flag))
        return false;
    *ret = true;
    return true;
}

/* A line: NAME HASH GENERATION ASKED LAUNCHED RESTART RESULT RESTARTING INVOCATION KEPT [DISPLACED]. "NAME
 * -" forgets a unit; '-' stands for an empty word. LAUNCHED is 2 if systemd has skipped the unit. Lines of
 * fleetd 2.0 may end with RESULT, and never have DISPLACED. */
static void parse_line(char *line, struct last_line *last,
                       void (*each)(const char *, const struct agent_record *, void *), void *data)
{
    struct agent_record record = {0};
    char name[UNIT_NAME_MAX + 1], hash[UNIT_HASH_SIZE], result[AGENT_RESULT_SIZE], rest;
    char invocation[AGENT_INVOCATION_SIZE] = "-";
    char kept[8] = "0", displaced[8] = "0";
    int launched, restart, n;

    last->name[0] = '\0';
    n = sscanf(line, "%256s %40s %" SCNu64 " %" SCNu64 " %d %d %31s %" SCNu64 " %32s %7s %7s %c", name, hash,
               &record.generation, &record.asked, &launched, &restart, result, &record.restarting, invocation,
               kept, displaced, &rest);
    if (n == 2 && streq(hash, "-")) {
        each(name, NULL, data);
        return;
    }
    if ((n != 7 && n != 9 && n != 10 && n != 11) || (!streq(kept, "0") && !streq(kept, "1")) ||
        (n == 11 && !streq(displaced, "1")))
        return;
    snprintf(record.hash, sizeof record.hash, "%s", streq(hash, "-") ? "" : hash);
    snprintf(record.result, sizeof record.result, "%s", streq(result, "-") ? "" : result);
    snprintf(record.invocation, sizeof record.invocation, "%s", streq(invocation, "-") ? "" : invocation);
    record.launched = launched != 0;
    record.skipped = launched == 2;
    record.restart = restart != 0;
    record.halfway = restart == 2;
    record.kept = streq(kept, "1");
    record.displaced = streq(displaced, "1");
    memcpy(last->name, name, sizeof last->name);
    last->record = record;
    each(name, &record, data);
}

void agent_records_expire(const char *path, const char *boot_id)
{
    _cleanup_(fclosep) FILE *f = fopen(path, "re");
    _cleanup_(freep) char *wanted = xasprintf(BOOT "%s\n", boot_id);
    char line[512];

    if (f == NULL || fgets(line, sizeof line, f) == NULL || fgets(line, sizeof line, f) == NULL ||
        !str_has_prefix(line, BOOT) || streq(line, wanted))
        return;
    log_info("%s is from another boot: all units will be started again", path);
    unlink(path);
}

static void read_lines(struct agent_records *records,
                       void (*each)(const char *, const struct agent_record *, void *), void *data)
{
    _cleanup_(fclosep) FILE *f = fopen(records->path, "re");
    struct last_line last = {0};
    char line[512];

    if (f == NULL && errno != ENOENT)
        log_warn("cannot read %s, starting without it: %s", records->path, strerror(errno));
    if (f == NULL || fgets(line, sizeof line, f) == NULL || !streq(line, HEADER))
        return;
    while (fgets(line, sizeof line, f) != NULL) {
        if (!str_has_suffix(line, "\n"))
            continue;
        records->lines++;
        if (parse_restarts(line, &last) || parse_flag(line, &last, EARLIER_RUN, &last.record.earlier_run) ||
            parse_flag(line, &last, STOPS_WITH_LEASE, &last.record.stops_with_lease) ||
            parse_flag(line, &last, START_SENT, &last.record.start_sent) || parse_served(line, &last) ||
            parse_relaunch(line, &last))
            each(last.name, &last.record, data);
        else
            parse_line(line, &last, each, data);
    }
}

void agent_records_open(struct agent_records *records, const char *path,
                        void (*each)(const char *name, const struct agent_record *record, void *data),
                        void *data)
{
    *records = (struct agent_records){.path = xstrdup(path), .fd = -1};
    read_lines(records, each, data);
}

void agent_records_note(struct agent_records *records, const char *name, const struct agent_record *r)
{
    records->lines++;
    if (r == NULL) {
        strbuf_addf(&records->pending, "%s -\n", name);
        return;
    }
    strbuf_addf(&records->pending, "%s %s %" PRIu64 " %" PRIu64 " %d %d %s %" PRIu64 " %s %d%s\n", name,
                r->hash[0] != '\0' ? r->hash : "-", r->generation, r->asked, r->skipped ? 2 : r->launched,
                r->halfway ? 2 : r->restart, r->result[0] != '\0' ? r->result : "-", r->restarting,
                r->invocation[0] != '\0' ? r->invocation : "-", r->kept, r->displaced ? " 1" : "");
    if (r->restarts > 0)
        strbuf_addf(&records->pending, "%s restarts %" PRIu32 " %" PRIu64 "\n", name, r->restarts,
                    r->restarted_wall_ms);
    if (r->earlier_run)
        strbuf_addf(&records->pending, "%s" EARLIER_RUN, name);
    if (r->stops_with_lease)
        strbuf_addf(&records->pending, "%s" STOPS_WITH_LEASE, name);
    if (r->halfway && r->start_sent)
        strbuf_addf(&records->pending, "%s" START_SENT, name);
    if (r->served.ports != 0 || r->served.has_stopped)
        strbuf_addf(&records->pending, "%s served %" PRIu64 " %d\n", name, r->served.ports,
                    r->served.has_stopped);
    if (r->relaunch.up_us != 0 || r->relaunch.stopped_us != 0)
        strbuf_addf(&records->pending, "%s relaunch %" PRIu64 " %" PRIu64 " %" PRIu32 " %d %d\n", name,
                    r->relaunch.up_us, r->relaunch.stopped_us, r->relaunch.pause_ms, (int)r->relaunch.cause,
                    r->relaunch.was_stopped);
}

static void records_failed(struct agent_records *records, int error)
{
    log_warn("cannot write %s: %s; after a restart fleetd may start finished units once more", records->path,
             strerror(error));
    if (records->fd >= 0)
        close(records->fd);
    records->fd = -1;
    records->failed = true;
    records->lines = 0;
}

void agent_records_flush(struct agent_records *records)
{
    int r;

    if (records->pending.size == 0)
        return;
    r = records->fd < 0 ? 0 : file_write_all(records->fd, records->pending.text, records->pending.size);
    records->pending.size = 0;
    if (r < 0)
        records_failed(records, -r);
}

bool agent_records_is_long(const struct agent_records *records, size_t count)
{
    struct stat st;
    bool removed =
        records->fd >= 0 && records->pending.size > 0 && fstat(records->fd, &st) == 0 && st.st_nlink == 0;

    return removed || (records->fd < 0 && !records->failed) || records->lines > 1000 + 4 * count;
}

void agent_records_begin(struct agent_records *records)
{
    records->pending.size = 0;
    records->lines = 0;
    strbuf_add(&records->pending, HEADER);
    if (records->boot_id != NULL)
        strbuf_addf(&records->pending, BOOT "%s\n", records->boot_id);
}

void agent_records_end(struct agent_records *records)
{
    _cleanup_(freep) char *temporary = xasprintf("%s.new", records->path);
    _cleanup_(closep) int fd = open(temporary, O_WRONLY | O_CREAT | O_TRUNC | O_APPEND | O_CLOEXEC, 0600);
    int r = fd < 0 ? -errno : file_write_all(fd, records->pending.text, records->pending.size);

    records->pending.size = 0;
    if (r >= 0 && rename(temporary, records->path) < 0)
        r = -errno;
    if (r < 0) {
        records_failed(records, -r);
        return;
    }
    if (records->fd >= 0)
        close(records->fd);
    records->fd = TAKE_FD(fd);
    records->failed = false;
}

void agent_records_done(struct agent_records *records)
{
    strbuf_done(&records->pending);
    if (records->fd >= 0)
        close(records->fd);
    free(records->path);
    free(TAKE_PTR(records->boot_id));
    records->fd = -1;
    records->path = NULL;
}
