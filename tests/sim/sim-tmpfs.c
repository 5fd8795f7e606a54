/* SPDX-License-Identifier: Apache-2.0 */
/* Simulates a host's /run, which survives fleetd and is cleared by a reboot: unit files and drop-ins
 * (fleetd/agent/files/unit_files.h, fleetd/agent/files/dropin.h), the agent's records
 * (fleetd/agent/state_file.h), the lease (fleetd/agent/lease/page.h), and the notes of the worker
 * (fleetd/worker/followed_leader.h and stand_in.h). */
#include <config.h>

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include <utlist.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/agent/files/host_dropins.h"
#include "fleetd/agent/files/host_unit.h"
#include "fleetd/agent/files/log_limit.h"
#include "fleetd/agent/files/unit_files.h"
#include "fleetd/agent/lease/page.h"
#include "fleetd/agent/prepare/written_unit.h"
#include "fleetd/agent/state_file.h"
#include "fleetd/worker/discovery/names_note.h"
#include "fleetd/worker/followed_leader.h"
#include "fleetd/worker/shutdown/stand_in.h"
#include "tests/sim/sim-systemd.h"
#include "units/requirements.h"

struct record {
    char *name;
    bool forgotten; /* Pending: the record is to be deleted. */
    struct agent_record record;
    struct record *next;
};

struct lease_page {
    uint64_t until_ms; /* When the lease ends, by the host's clock. */
};

struct tmpfs {
    struct record *records;
    struct record *pending; /* Records that are written, and not flushed. */
    struct lease_page lease;
    bool noted;
    bool has_followed;
    uint8_t followed_cluster[CLUSTER_ID_SIZE];
    struct followed_leader followed;
};

/* ---- life ---- */

static void free_record(struct record *record)
{
    free(record->name);
    free(record);
}

static void free_records(struct record **list)
{
    struct record *record, *next;

    LL_FOREACH_SAFE (*list, record, next) {
        free_record(record);
    }
    *list = NULL;
}

void sim_tmpfs_boot(struct sim_host *host)
{
    host->tmpfs = NEW0(struct tmpfs);
}

void sim_tmpfs_off(struct sim_host *host)
{
    free_records(&host->tmpfs->records);
    free_records(&host->tmpfs->pending);
    free(TAKE_PTR(host->tmpfs));
    sim_files_remove(host, "/run/");
}

/* ---- unit files ---- */

int agent_files_open(const char *directory, int *ret, struct err *err)
{
    *ret = -1;
    return 0;
}

enum agent_install agent_files_install(const struct unit_file *file)
{
    for (size_t i = 0; file != NULL && i < file->count; i++)
        if (streq(file->options[i].section, "Install"))
            return AGENT_INSTALL_SOME;
    return AGENT_INSTALL_NONE;
}

bool agent_files_mean_the_same(int fd, const char *name, const struct unit_file *file)
{
    const struct sim_unit *unit = sim_systemd_unit(sim.current, name);
    struct unit_file *before = NULL;
    bool same = unit != NULL && unit->text != NULL &&
                unit_file_parse(unit->text, strlen(unit->text), &before, NULL) >= 0 && file != NULL &&
                requirements_only_differ(before, file);

    unit_file_free(before);
    return same;
}

bool agent_files_is(int fd, const char *name, const char *path)
{
    return true;
}

char *agent_files_conditions(const struct unit_file *file)
{
    return xstrdup("a condition");
}

void agent_files_links(const char *links, const char *directory, void (*each)(const char *name, void *data),
                       void *data)
{
}

bool agent_files_link(const char *links, const char *directory, const char *name)
{
    return false; /* The simulated systemd learns of a unit by LinkUnitFiles. */
}

void agent_aliases_link(const char *links, const char *name, const struct unit_file *file)
{
}

void agent_files_unlink(const char *links, const char *directory, const char *name)
{
    struct sim_unit *unit = sim_systemd_unit(sim.current, name);

    if (unit != NULL && !sim_dies_here())
        unit->linked = false;
}

int agent_files_scan(int fd, const char *directory,
                     void (*each)(const char *name, const char *text, size_t size, void *data), void *data,
                     struct err *err)
{
    struct sim_unit *unit;

    LL_FOREACH (sim_systemd_units(sim.current), unit)
        if (unit->text != NULL)
            each(unit->name, unit->text, strlen(unit->text), data);
    return 0;
}

int agent_files_write(int fd, const char *name, const char *text, size_t size, bool keep_time,
                      struct err *err)
{
    struct sim_unit *unit;

    if (sim_dies_here())
        return 0;
    if (sim.current->disk_full && sim_random(2) == 0) {
        sim_law_unwritten(sim.current, name);
        return err_set(err, -ENOSPC, "cannot write the unit file: %s", strerror(ENOSPC));
    }
    unit = sim_systemd_get(sim.current->systemd, name);
    free(unit->text);
    unit->text = xstrndup(text, size);
    written_unit_hash(text, size, unit->hash);
    sim_note_content(unit->hash, unit->text);
    unit->stamp += !keep_time;
    unit->leased = unit->leased && sim_text_stops(unit->text);
    return 0;
}

int agent_files_overwrite(const char *directory, const char *name, const char *text, size_t size)
{
    if (size > 0) /* The trial of a content. */
        sim.current->systemd->tries_job = memmem(text, size, "oneshot", strlen("oneshot")) != NULL;
    return 0;
}

enum agent_content agent_files_compare(int fd, const char *name, const char *text, size_t size,
                                       struct agent_file_id *id)
{
    const struct sim_unit *unit = sim_systemd_unit(sim.current, name);

    if (unit == NULL || unit->text == NULL)
        return AGENT_CONTENT_GONE;
    return strlen(unit->text) == size && memcmp(unit->text, text, size) == 0 ? AGENT_CONTENT_SAME
                                                                             : AGENT_CONTENT_OTHER;
}

int agent_files_remove(int fd, const char *name, struct err *err)
{
    struct sim_unit *unit = sim_systemd_unit(sim.current, name);

    if (unit == NULL || sim_dies_here())
        return 0;
    free(TAKE_PTR(unit->text));
    unit->hash[0] = '\0';
    unit->stamp++;
    unit->has_doubled = unit->began_with_keep = false;
    return 0;
}

/* ---- units of the hosts' own: there are none ---- */

bool host_unit_search_path(bool user, struct strlist *ret)
{
    return true;
}

int host_dropins_read(const struct dropin_search *search, struct host_dropins *ret, struct err *err)
{
    ret->options = unit_file_new();
    return 0;
}

struct host_unit host_unit_find(const char *links, const char *directory, const char *name, bool user)
{
    return (struct host_unit){0};
}

void host_unit_done(struct host_unit *host_unit)
{
}

bool host_unit_is_at(const char *path)
{
    return false;
}

bool host_unit_is_same(const char *path, const struct unit_file *file)
{
    return false;
}

bool host_unit_is_alone(const char *links, const char *directory, const char *name, bool user)
{
    const struct agent_dropin dropin = agent_dropin_read(links, name);

    return !agent_dropin_exists(&dropin);
}

/* ---- drop-ins ---- */

bool log_limit_is_off(const struct unit_file *file)
{
    return false;
}

struct agent_dropin agent_dropin_read(const char *directory, const char *unit)
{
    const struct sim_unit *known = sim_systemd_unit(sim.current, unit);

    return known != NULL ? known->dropin : (struct agent_dropin){0};
}

bool agent_dropin_is_intact(const char *directory, const char *unit, const struct agent_dropin *dropin,
                            struct agent_file_id *id)
{
    const struct agent_dropin there = agent_dropin_read(directory, unit);

    return there.token == dropin->token && there.stop_ms == dropin->stop_ms && there.job == dropin->job;
}

int agent_dropin_write(const char *directory, const char *unit, const struct agent_dropin *dropin,
                       struct err *err)
{
    if (sim_dies_here())
        return 0;
    if (sim.current->disk_full && sim_random(2) == 0)
        return err_set(err, -ENOSPC, "cannot write the drop-in: %s", strerror(ENOSPC));
    sim_systemd_get(sim.current->systemd, unit)->dropin = *dropin;
    return 0;
}

int agent_dropin_remove(const char *directory, const char *unit, struct err *err)
{
    if (!sim_dies_here())
        sim_systemd_get(sim.current->systemd, unit)->dropin = (struct agent_dropin){0};
    return 0;
}

/* ---- the lease ---- */

int lease_page_open(const char *path, bool write, struct lease_page **ret, struct err *err)
{
    *ret = &sim.current->tmpfs->lease;
    return 0;
}

void lease_page_close(struct lease_page *page)
{
}

uint64_t lease_page_until_ms(const struct lease_page *page)
{
    return page->until_ms;
}

void lease_page_prolong(struct lease_page *page, uint64_t until_ms)
{
    if (until_ms > page->until_ms && !sim_dies_here())
        page->until_ms = until_ms;
}

uint64_t sim_lease_end_ms(const struct sim_host *host)
{
    if (host->tmpfs == NULL || host->tmpfs->lease.until_ms == 0)
        return 0;
    return sim_true_ms(host, host->tmpfs->lease.until_ms - host->clock_base_ms);
}

/* ---- the agent's records ---- */

static struct record *find_record(struct record *list, const char *name)
{
    struct record *record;

    LL_FOREACH (list, record)
        if (streq(record->name, name))
            return record;
    return NULL;
}

void agent_records_open(struct agent_records *records, const char *path,
                        void (*each)(const char *name, const struct agent_record *record, void *data),
                        void *data)
{
    struct tmpfs *tmpfs = sim.current->tmpfs;
    struct record *record;

    *records = (struct agent_records){.fd = -1};
    free_records(&tmpfs->pending); /* Pending records of an earlier fleetd were lost with it. */
    LL_FOREACH (tmpfs->records, record)
        each(record->name, &record->record, data);
}

void agent_records_expire(const char *path, const char *boot_id)
{
}

void agent_records_note(struct agent_records *records, const char *name, const struct agent_record *noted)
{
    struct tmpfs *tmpfs = sim.current->tmpfs;
    struct record *record = find_record(tmpfs->pending, name);

    if (record == NULL) {
        record = NEW0(struct record);
        record->name = xstrdup(name);
        LL_APPEND(tmpfs->pending, record);
    }
    record->forgotten = noted == NULL;
    record->record = noted != NULL ? *noted : (struct agent_record){0};
}

static void put_record(struct tmpfs *tmpfs, struct record *record)
{
    struct record *old = find_record(tmpfs->records, record->name);

    if (old != NULL) {
        LL_DELETE(tmpfs->records, old);
        free_record(old);
    }
    if (record->forgotten)
        free_record(record);
    else
        LL_APPEND(tmpfs->records, record);
}

void agent_records_flush(struct agent_records *records)
{
    struct tmpfs *tmpfs = sim.current->tmpfs;
    struct record *record, *next;

    if (tmpfs->pending == NULL)
        return;
    if (sim_dies_here()) {
        free_records(&tmpfs->pending);
        return;
    }
    LL_FOREACH_SAFE (tmpfs->pending, record, next) {
        LL_DELETE(tmpfs->pending, record);
        put_record(tmpfs, record);
    }
}

bool agent_records_is_long(const struct agent_records *records, size_t count)
{
    return false;
}

void agent_records_begin(struct agent_records *records)
{
}

void agent_records_end(struct agent_records *records)
{
}

void agent_records_done(struct agent_records *records)
{
    free(TAKE_PTR(records->boot_id));
}

/* ---- the latest leader ---- */

bool followed_leader_read(const char *directory, const uint8_t cluster_id[CLUSTER_ID_SIZE],
                          struct followed_leader *ret)
{
    const struct tmpfs *tmpfs = sim.current->tmpfs;

    if (!tmpfs->has_followed || memcmp(tmpfs->followed_cluster, cluster_id, CLUSTER_ID_SIZE) != 0)
        return false;
    *ret = tmpfs->followed;
    return true;
}

void followed_leader_write(const char *directory, const uint8_t cluster_id[CLUSTER_ID_SIZE],
                           const struct followed_leader *leader)
{
    struct tmpfs *tmpfs = sim.current->tmpfs;

    if (sim.current->dead)
        return;
    tmpfs->has_followed = true;
    tmpfs->followed = *leader;
    memcpy(tmpfs->followed_cluster, cluster_id, CLUSTER_ID_SIZE);
}

/* Hosts of the simulation have no DNS server. */
void names_note(const struct config *config, const char *domain)
{
}

bool names_forwarder_is_ready(void)
{
    return false;
}

void names_note_network(const struct config *config, const char *network)
{
}

/* ---- the stand-in ---- */

void stand_in_note(const struct config *config, const struct local_machine *machine)
{
    if (!sim_dies_here())
        sim.current->tmpfs->noted = true;
}

void stand_in_forget(void)
{
    if (!sim_dies_here())
        sim.current->tmpfs->noted = false;
}

void stand_in_dismiss(void)
{
}

bool sim_stands_in(const struct sim_host *host)
{
    return !host->running && host->tmpfs != NULL && host->tmpfs->noted;
}
