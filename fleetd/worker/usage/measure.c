/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/worker/usage/measure.h"

#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/directory.h"
#include "base/file.h"
#include "base/times.h"

#define STAT_BYTES 8192u /* The kernel's longest file with keys has 2 KB. */

/* What a cgroup's own files do not tell, so that its processes are counted. */
enum {
    COUNT_TASKS = 1,
    COUNT_MEMORY = 2,
};

struct walk {
    const struct strlist *placed;
    bool user;
    bool by_process; /* There is no memory controller. */
    int proc_fd;
    uint64_t page;
    struct measurement *out;
};

/* ---- files ---- */

static bool read_file(int directory, const char *name, char text[static STAT_BYTES])
{
    return file_read_head_at(directory, name, 0, text, STAT_BYTES) >= 0;
}

/* The number after 'key' and a blank at the beginning of a line; 0: there is none. */
static uint64_t value_of(const char *text, const char *key)
{
    const size_t size = strlen(key);

    for (const char *line = text; line != NULL && *line != '\0'; line = strchr(line, '\n')) {
        line += *line == '\n';
        if (strncmp(line, key, size) == 0 && (line[size] == ' ' || line[size] == ':'))
            return strtoull(line + size + 1, NULL, 10);
    }
    return 0;
}

/* A file with one number. "max" is none. */
static bool read_number(int directory, const char *name, uint64_t *ret)
{
    char text[STAT_BYTES];

    if (!read_file(directory, name, text) || !isdigit((unsigned char)text[0]))
        return false;
    *ret = strtoull(text, NULL, 10);
    return true;
}

static uint64_t read_cpu_usec(int directory)
{
    char text[STAT_BYTES];

    return read_file(directory, "cpu.stat", text) ? value_of(text, "usage_usec") : 0;
}

static bool read_memory(int directory, uint64_t *ret)
{
    char text[STAT_BYTES];
    uint64_t kernel, reclaimable;

    if (!read_file(directory, "memory.stat", text))
        return false;
    kernel = value_of(text, "kernel");
    reclaimable = value_of(text, "slab_reclaimable");
    *ret =
        value_of(text, "anon") + value_of(text, "shmem") + (kernel > reclaimable ? kernel - reclaimable : 0);
    return true;
}

/* ---- processes ---- */

/* Resident memory that no file backs: the second number of statm less the third one (proc(5)). */
static uint64_t private_memory(const struct walk *walk, const char *pid)
{
    char text[STAT_BYTES], path[32];
    uint64_t resident, shared;

    snprintf(path, sizeof path, "%s/statm", pid);
    if (!read_file(walk->proc_fd, path, text) ||
        sscanf(text, "%*u %" SCNu64 " %" SCNu64, &resident, &shared) != 2 || resident < shared)
        return 0;
    return (resident - shared) * walk->page;
}

static FILE *open_lines(int directory, const char *name)
{
    int fd = openat(directory, name, O_RDONLY | O_CLOEXEC);
    FILE *file = fd >= 0 ? fdopen(fd, "r") : NULL;

    if (file == NULL)
        closep(&fd);
    return file;
}

static uint64_t count_lines(int directory, const char *name)
{
    _cleanup_(fclosep) FILE *file = open_lines(directory, name);
    char line[32];
    uint64_t count = 0;

    while (file != NULL && fgets(line, sizeof line, file) != NULL)
        count++;
    return count;
}

static uint64_t sum_memory(const struct walk *walk, int directory)
{
    _cleanup_(fclosep) FILE *file = open_lines(directory, "cgroup.procs");
    char line[32];
    uint64_t memory = 0;

    while (file != NULL && fgets(line, sizeof line, file) != NULL) {
        line[strcspn(line, "\n")] = '\0';
        if (!streq(line, "0")) /* A process outside this PID namespace. */
            memory += private_memory(walk, line);
    }
    return memory;
}

/* ---- the tree ---- */

/* Opens the next cgroup below. *ret_name is valid until the next call. Returns -1 after the last one. */
static int next_group(DIR *directory, const char **ret_name)
{
    DIRECTORY_FOREACH (entry, directory) {
        int fd;

        if (entry->d_name[0] == '.' || (entry->d_type != DT_DIR && entry->d_type != DT_UNKNOWN))
            continue;
        fd = openat(dirfd(directory), entry->d_name, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
        if (fd < 0)
            continue; /* It has just been removed. */
        *ret_name = entry->d_name;
        return fd;
    }
    return -1;
}

/* Adds the processes of a cgroup and of all below it. */
static void add_processes(const struct walk *walk, int fd, unsigned what, uint64_t *tasks, uint64_t *memory)
{
    _cleanup_(closedirp) DIR *directory = directory_open_at(fd, ".", 0);
    const char *name;
    int below;

    if (what & COUNT_TASKS)
        *tasks += count_lines(fd, "cgroup.threads");
    if (what & COUNT_MEMORY)
        *memory += sum_memory(walk, fd);
    while ((below = next_group(directory, &name)) >= 0) {
        add_processes(walk, below, what, tasks, memory);
        close(below);
    }
}

static void add_unit(struct walk *walk, int fd, const char *name)
{
    struct measurement *out = walk->out;
    struct unit_use unit = {.cpu_usec = read_cpu_usec(fd)};
    unsigned missing = 0;

    missing |= read_number(fd, "pids.current", &unit.tasks) ? 0 : COUNT_TASKS;
    missing |= read_memory(fd, &unit.memory) ? 0 : COUNT_MEMORY;
    read_number(fd, "memory.peak", &unit.memory_peak);
    if (missing != 0)
        add_processes(walk, fd, missing, &unit.tasks, &unit.memory);
    unit.name = xstrdup(name);
    GROW(out->units, out->capacity, out->count + 1);
    out->units[out->count++] = unit;
}

static void add_other(struct walk *walk, int fd)
{
    struct measurement *out = walk->out;
    unsigned missing = walk->by_process ? COUNT_MEMORY : 0;
    uint64_t tasks = 0;

    missing |= read_number(fd, "pids.current", &tasks) ? 0 : COUNT_TASKS;
    if (missing != 0)
        add_processes(walk, fd, missing, &tasks, &out->other_memory);
    out->other_tasks += tasks;
}

/* Whether the cgroup has units below it: a slice, or the user's service manager. */
static bool has_units(const struct walk *walk, const char *unit)
{
    return str_has_suffix(unit, ".slice") || (walk->user && str_has_prefix(unit, "user@"));
}

static void visit(struct walk *walk, int fd)
{
    _cleanup_(closedirp) DIR *directory = directory_open_at(fd, ".", 0);
    const char *name;
    int below;

    while ((below = next_group(directory, &name)) >= 0) {
        /* systemd puts "_" before a unit's name that looks like a file of the kernel: "_memory.service". */
        const char *unit = name + (name[0] == '_');

        if (has_units(walk, unit))
            visit(walk, below);
        else if (strlist_sorted_has(walk->placed, unit))
            add_unit(walk, below, unit);
        else
            add_other(walk, below);
        close(below);
    }
}

/* ---- the host ---- */

static unsigned count_cpus(int proc_fd)
{
    _cleanup_(fclosep) FILE *file = open_lines(proc_fd, "stat");
    char line[256];
    unsigned count = 0;

    while (file != NULL && fgets(line, sizeof line, file) != NULL && str_has_prefix(line, "cpu"))
        count += isdigit((unsigned char)line[3]) != 0;
    return count > 0 ? count : 1;
}

/* The host's CPUs, or what its container may use of them: "QUOTA PERIOD" in cpu.max. */
static unsigned read_cpu(const struct walk *walk, int root)
{
    char text[STAT_BYTES];
    unsigned cpu = 100 * count_cpus(walk->proc_fd);
    uint64_t quota, period;

    if (read_file(root, "cpu.max", text) && sscanf(text, "%" SCNu64 " %" SCNu64, &quota, &period) == 2 &&
        period > 0 && quota * 100 / period < cpu)
        return (unsigned)(quota * 100 / period);
    return cpu;
}

/* Returns what everything uses, in bytes; 0: that is the sum of all processes. */
static uint64_t read_host_memory(struct walk *walk, int root)
{
    char text[STAT_BYTES];
    uint64_t total = 0, available = 0, limit, used;

    if (read_file(walk->proc_fd, "meminfo", text)) {
        total = value_of(text, "MemTotal") * 1024;
        available = value_of(text, "MemAvailable") * 1024;
    }
    walk->out->installed_memory = total;
    if (read_number(root, "memory.max", &limit) && limit < total)
        walk->out->installed_memory = limit;
    if (faccessat(root, "memory.current", F_OK, 0) == 0 && read_memory(root, &used))
        return used;
    walk->by_process = !read_file(root, "cgroup.subtree_control", text) || strstr(text, "memory") == NULL;
    return walk->by_process || available > total ? 0 : total - available;
}

static int compare_units(const void *a, const void *b)
{
    return strcmp(((const struct unit_use *)a)->name, ((const struct unit_use *)b)->name);
}

int measure(const struct measure_roots *roots, const struct strlist *placed, bool user,
            struct measurement *ret, struct err *err)
{
    _cleanup_(closep) int root = open(roots->cgroup, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    _cleanup_(closep) int proc_fd = open(roots->proc, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    struct measurement out = {.taken_ms = now_ms()};
    struct walk walk = {.placed = placed,
                        .user = user,
                        .proc_fd = proc_fd,
                        .page = (uint64_t)sysconf(_SC_PAGESIZE),
                        .out = &out};
    uint64_t used;

    if (root < 0 || faccessat(root, "cgroup.procs", F_OK, 0) < 0)
        return err_set(err, -ENOENT, "%s has no cgroup v2 hierarchy", roots->cgroup);
    used = read_host_memory(&walk, root);
    out.cpu = read_cpu(&walk, root);
    visit(&walk, root);
    out.all_cpu_usec = read_cpu_usec(root);
    if (out.count > 1)
        qsort(out.units, out.count, sizeof *out.units, compare_units);
    for (size_t i = 0; i < out.count && !walk.by_process; i++)
        used -= out.units[i].memory < used ? out.units[i].memory : used;
    out.other_memory += used;
    *ret = out;
    return 0;
}

void measurement_done(struct measurement *measurement)
{
    for (size_t i = 0; i < measurement->count; i++)
        free(measurement->units[i].name);
    free(measurement->units);
    *measurement = (struct measurement){0};
}

static int compare_unit(const void *name, const void *unit)
{
    return strcmp(name, ((const struct unit_use *)unit)->name);
}

const struct unit_use *measurement_unit(const struct measurement *measurement, const char *name)
{
    return measurement->count > 0 ? bsearch(name, measurement->units, measurement->count,
                                            sizeof *measurement->units, compare_unit)
                                  : NULL;
}
