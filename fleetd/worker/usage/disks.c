/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/worker/usage/disks.h"

#include <fcntl.h>
#include <inttypes.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <sys/eventfd.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/statvfs.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/file.h"
#include "base/name_map.h"
#include "base/times.h"
#include "fleetd/agent/containers/graph_root.h"
#include "fleetd/http/json.h"
#include "fleetd/worker/queries/unit_state.h"
#include "fleetd/worker/queries/unit_status.h"
#include "fleetd/worker/usage/disk_uses.h"
#include "units/local_state/rules.h"
#include "units/quadlet/quadlet.h"

#define SPACE_PAUSE_MS    1000u
#define SIZES_PAUSE_MS    30000u
#define COST_FACTOR       20u
#define SIZES_COST_FACTOR 400u /* A monitor asks for the sizes all day. */
#define USES_OUTPUT_MAX   (1u << 20)
#define SIZES_TIMEOUT_MS  1800000u
#define LOW_BYTES_MAX     (UINT64_C(1) << 30)

/* One measurement. Its thread and the loop each hold a reference, and the last one frees it. */
struct survey {
    atomic_uint references;
    void (*measure)(struct survey *survey);
    int cancel_fd;
    uint64_t begin_ms, end_ms;
    char *data_directory;
    struct strlist names; /* Of data, as in struct state_rules. */
    bool was_low;
    char *examined; /* A directory on the disk whose uses are wanted. */

    struct disk fullest, low;
    struct name_map sizes;       /* Of each name, as a uint64_t in bytes. */
    struct name_map point_sizes; /* The same for its restore points. */
    struct disk_uses uses;
};

struct series {
    struct survey *latest, *running; /* NULL: none. */
};

struct disks {
    char *data_directory;
    struct name_map units; /* The sticky units, each with a struct strlist of its data. */
    bool has_new_unit;     /* Since the sizes were measured. */
    struct series space, sizes, uses;
    Fleet__DiskUse told[DISK_USES_MAX], *told_list[DISK_USES_MAX];
};

/* ---- in a thread ---- */

static char *path_of(const char *name, const char *graph_root)
{
    if (str_has_prefix(name, QUADLET_VOLUME_PREFIX))
        return xasprintf("%s/volumes/%s/_data", graph_root, name + strlen(QUADLET_VOLUME_PREFIX));
    return xasprintf("%s%s", name[0] == '/' ? "" : STATE_ROOT, name);
}

bool disk_is_low(const struct disk *disk, bool was_low)
{
    const uint64_t limit = disk->size / 20 < LOW_BYTES_MAX ? disk->size / 20 : LOW_BYTES_MAX;

    return disk->free < (was_low ? limit + limit / 4 : limit);
}

static void keep_fuller(struct disk *kept, const struct disk *disk)
{
    if (kept->path != NULL &&
        (double)kept->free / (double)kept->size <= (double)disk->free / (double)disk->size)
        return;
    free(kept->path);
    *kept = (struct disk){xstrdup(disk->path), disk->size, disk->free};
}

static void measure_space(struct survey *survey)
{
    _cleanup_(freep) char *graph_root = podman_graph_root();
    _cleanup_(strlist_done) struct strlist paths = {0}, devices = {0};

    strlist_add(&paths, survey->data_directory);
    strlist_add(&paths, "/var/lib");
    strlist_add(&paths, graph_root);
    for (size_t i = 0; i < survey->names.count; i++)
        strlist_take(&paths, path_of(survey->names.items[i], graph_root));
    for (size_t i = 0; i < paths.count; i++) {
        struct disk disk = {.path = paths.items[i]};
        _cleanup_(freep) char *device = NULL;
        struct statvfs space;
        struct stat st;

        if (stat(disk.path, &st) < 0 || !S_ISDIR(st.st_mode))
            continue;
        device = xasprintf("%" PRIx64, (uint64_t)st.st_dev);
        if (strlist_has(&devices, device) || statvfs(disk.path, &space) < 0 || space.f_blocks == 0)
            continue;
        strlist_take(&devices, TAKE_PTR(device));
        disk.size = (uint64_t)space.f_blocks * space.f_frsize;
        disk.free = (uint64_t)space.f_bavail * space.f_frsize;
        keep_fuller(&survey->fullest, &disk);
        if (i > 0 && disk_is_low(&disk, survey->was_low)) /* host_state.h covers the data directory. */
            keep_fuller(&survey->low, &disk);
    }
}

/* fleetd cannot enter the directories of other users, so a temporary service runs du. Its exit status does
 * not count: files vanish meanwhile. */
static void run_shell(const struct survey *survey, const char *topic, const char *command, int input,
                      int output)
{
    _cleanup_(freep) char *name = xasprintf("fleetd-%s-%" PRIu64 ".service", topic, survey->begin_ms);
    _cleanup_(sd_bus_flush_close_unrefp) sd_bus *bus = NULL;
    _cleanup_(strlist_done) struct strlist argv = {0};
    const struct unit_order order = {.units = &name,
                                     .unit_count = 1,
                                     .command = &argv,
                                     .kind = PROCESS_QUERY,
                                     .input_fd = &input,
                                     .output_fd = &output,
                                     .until_ms = survey->begin_ms + SIZES_TIMEOUT_MS,
                                     .cancel_fd = survey->cancel_fd};

    strlist_add_split(&argv, "/bin/sh -c", ' ');
    strlist_add(&argv, command);
    if (unit_status_connect(false, &bus, NULL) >= 0)
        (void)unit_state_run(bus, order, NULL);
}

static void measure_sizes(struct survey *survey)
{
    _cleanup_(closep) int input = memfd_create("script", MFD_CLOEXEC);
    _cleanup_(fclosep) FILE *output = fdopen(memfd_create("sizes", MFD_CLOEXEC), "r");
    _cleanup_(freep) char *graph_root = podman_graph_root(), *line = NULL, *script = NULL;
    _cleanup_(strlist_done) struct strlist paths = {0};
    struct name_map names = {0}; /* By path. */
    size_t capacity = 0;

    if (input < 0 || output == NULL)
        return;
    for (size_t i = 0; i < survey->names.count; i++) {
        _cleanup_(freep) char *path = path_of(survey->names.items[i], graph_root);

        if (name_map_get(&names, path) != NULL)
            continue;
        *NAME_MAP_ENSURE(&names, path, char *) = survey->names.items[i];
        strlist_add(&paths, path);
    }
    script = disk_sizes_script(&paths);
    if (file_write_all(input, script, strlen(script)) >= 0 && lseek(input, 0, SEEK_SET) == 0)
        run_shell(survey, "sizes", "/bin/sh; true", input, fileno(output));
    for (bool goes_on = fseek(output, 0, SEEK_SET) == 0;
         goes_on && getdelim(&line, &capacity, '\0', output) > 0;) {
        char *end;
        const uint64_t size = strtoull(line, &end, 10);
        char *const *name = *end == '\t' ? name_map_get(&names, end + 1) : NULL;

        if (name != NULL)
            *NAME_MAP_ENSURE(line[0] == '+' ? &survey->point_sizes : &survey->sizes, *name, uint64_t) += size;
    }
    name_map_done(&names, NULL);
}

static void measure_uses(struct survey *survey)
{
    _cleanup_(closep) int input = memfd_create("script", MFD_CLOEXEC),
                          output = memfd_create("uses", MFD_CLOEXEC);
    _cleanup_(freep) char *script = disk_uses_script(&survey->uses, survey->examined), *text = NULL;
    struct statvfs space;

    if (output >= 0 && file_write_all(input, script, strlen(script)) >= 0 && lseek(input, 0, SEEK_SET) == 0)
        run_shell(survey, "uses", "exec /bin/sh", input, output);
    if (lseek(output, 0, SEEK_SET) == 0 && file_read_fd(output, USES_OUTPUT_MAX, &text, NULL) >= 0 &&
        statvfs(survey->examined, &space) == 0)
        disk_uses_read(&survey->uses, text, (uint64_t)(space.f_blocks - space.f_bfree) * space.f_frsize);
    else
        disk_uses_done(&survey->uses);
}

static void survey_release(struct survey *survey)
{
    if (survey == NULL || atomic_fetch_sub(&survey->references, 1) > 1)
        return;
    closep(&survey->cancel_fd);
    free(survey->data_directory);
    strlist_done(&survey->names);
    free(survey->examined);
    disk_uses_done(&survey->uses);
    free(survey->fullest.path);
    free(survey->low.path);
    name_map_done(&survey->sizes, NULL);
    name_map_done(&survey->point_sizes, NULL);
    free(survey);
}

static void *on_thread(void *data)
{
    struct survey *survey = data;

    survey->measure(survey);
    survey->end_ms = now_ms();
    survey_release(survey);
    return NULL;
}

/* ---- in the loop ---- */

static void collect(struct series *series)
{
    if (series->running == NULL || atomic_load(&series->running->references) > 1)
        return;
    survey_release(series->latest);
    series->latest = TAKE_PTR(series->running);
    closep(&series->latest->cancel_fd);
    series->latest->cancel_fd = -1;
}

static struct survey *survey_new(const struct disks *disks, void (*measure)(struct survey *))
{
    struct survey *survey = NEW0(struct survey);

    atomic_init(&survey->references, 2);
    survey->measure = measure;
    survey->cancel_fd = eventfd(0, EFD_CLOEXEC);
    survey->begin_ms = now_ms();
    survey->data_directory = xstrdup(disks->data_directory);
    survey->was_low = disks->space.latest != NULL && disks->space.latest->low.path != NULL;
    NAME_MAP_FOREACH (const struct strlist, names, &disks->units)
        for (size_t i = 0; i < names->count; i++)
            strlist_add(&survey->names, names->items[i]);
    return survey;
}

static void begin(struct series *series, struct survey *survey)
{
    sigset_t all, before;
    pthread_t thread;

    series->running = survey;
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    if (pthread_create(&thread, NULL, on_thread, survey) == 0)
        pthread_detach(thread);
    else
        atomic_store(&survey->references, 1);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
}

static bool is_due(const struct series *series, uint64_t pause_ms, unsigned cost_factor)
{
    const struct survey *latest = series->latest;

    return series->running == NULL &&
           (latest == NULL || latest->end_ms == 0 ||
            (now_ms() >= latest->end_ms + pause_ms &&
             now_ms() >= latest->begin_ms + cost_factor * (latest->end_ms - latest->begin_ms)));
}

static bool is_recent(const struct series *series, uint64_t patience_ms)
{
    return series->running != NULL && now_ms() < series->running->begin_ms + patience_ms;
}

bool disks_refresh(struct disks *disks, bool with_sizes, uint64_t patience_ms)
{
    collect(&disks->space);
    collect(&disks->sizes);
    if (is_due(&disks->space, SPACE_PAUSE_MS, COST_FACTOR))
        begin(&disks->space, survey_new(disks, measure_space));
    if (with_sizes && name_map_count(&disks->units) > 0 &&
        (disks->has_new_unit ? is_due(&disks->sizes, SPACE_PAUSE_MS, COST_FACTOR)
                             : is_due(&disks->sizes, SIZES_PAUSE_MS, SIZES_COST_FACTOR))) {
        disks->has_new_unit = false;
        begin(&disks->sizes, survey_new(disks, measure_sizes));
    }
    return is_recent(&disks->space, patience_ms) || is_recent(&disks->sizes, patience_ms);
}

static void begin_uses(struct disks *disks, const char *path)
{
    _cleanup_(freep) char *graph_root = podman_graph_root();
    struct survey *survey = survey_new(disks, measure_uses);

    survey->examined = xstrdup(path);
    disk_uses_add_host(&survey->uses, disks->data_directory, graph_root);
    NAME_MAP_FOREACH (const struct strlist, names, &disks->units) {
        _cleanup_(strlist_done) struct strlist paths = {0};

        for (size_t i = 0; i < names->count; i++)
            strlist_take(&paths, path_of(names->items[i], graph_root));
        disk_uses_add_unit(&survey->uses, name_map_name(names), &paths);
    }
    begin(&disks->uses, survey);
}

/* 'path' is NULL if no disk is low. */
static void fill_uses(struct disks *disks, const char *path, Fleet__HostHealth *health)
{
    struct series *series = &disks->uses;

    collect(series);
    if (series->latest != NULL && (path == NULL || !streq(series->latest->examined, path)))
        survey_release(TAKE_PTR(series->latest));
    if (path == NULL)
        return;
    health->disk_uses_pending = series->latest == NULL;
    health->disk_uses = disks->told_list;
    health->n_disk_uses =
        series->latest != NULL && series->latest->end_ms != 0 ? series->latest->uses.count : 0;
    for (size_t i = 0; i < health->n_disk_uses; i++) {
        const struct disk_use *use = &series->latest->uses.items[i];

        disks->told_list[i] = &disks->told[i];
        fleet__disk_use__init(&disks->told[i]);
        disks->told[i].kind = use->kind;
        disks->told[i].unit = use->unit;
        disks->told[i].bytes = use->bytes;
    }
    if (is_due(series, SIZES_PAUSE_MS, SIZES_COST_FACTOR))
        begin_uses(disks, path);
}

void disks_fill_health(struct disks *disks, Fleet__HostHealth *health)
{
    const struct disk *low;

    collect(&disks->space);
    low = disks->space.latest != NULL ? &disks->space.latest->low : NULL;
    if (low == NULL || low->path == NULL) {
        fill_uses(disks, health->disk_low ? disks->data_directory : NULL, health);
        return;
    }
    health->full_disk = low->path;
    health->full_disk_free = low->free;
    fill_uses(disks, low->path, health);
}

static json_t *sizes_json(const struct disks *disks, const struct name_map *sizes)
{
    json_t *json = json_object();

    NAME_MAP_FOREACH (const struct strlist, names, &disks->units) {
        uint64_t sum = 0;
        bool is_known = false;

        for (size_t i = 0; i < names->count; i++) {
            const uint64_t *size = name_map_get(sizes, names->items[i]);
            bool is_inside = false;

            for (size_t j = 0; j < names->count; j++)
                is_inside =
                    is_inside ||
                    (j != i && state_is_within_any(names->items[i],
                                                   &(struct strlist){.items = &names->items[j], .count = 1}));
            sum += size != NULL && !is_inside ? *size : 0;
            is_known = is_known || size != NULL;
        }
        if (is_known)
            http_json_set_count(json, name_map_name(names), sum);
    }
    return json;
}

void disks_add_json(const struct disks *disks, json_t *json)
{
    const struct survey *space = disks->space.latest;

    if (space != NULL && space->fullest.path != NULL) {
        http_json_set_text(json, "diskPath", space->fullest.path);
        http_json_set_count(json, "diskSize", space->fullest.size);
        http_json_set_count(json, "diskFree", space->fullest.free);
    }
    if (disks->sizes.latest == NULL)
        return;
    json_object_set_new(json, "dataSizes", sizes_json(disks, &disks->sizes.latest->sizes));
    json_object_set_new(json, "pointSizes", sizes_json(disks, &disks->sizes.latest->point_sizes));
}

static void names_done(void *names)
{
    strlist_done(names);
}

static void forget_unit(struct disks *disks, const char *unit)
{
    struct strlist *names = name_map_get(&disks->units, unit);

    if (names != NULL)
        strlist_done(names);
    name_map_remove(&disks->units, names);
}

void disks_want(struct disks *disks, const Fleet__ShareUnit *wanted, size_t wanted_count,
                const char *const *removed, size_t removed_count, bool complete)
{
    if (complete)
        name_map_done(&disks->units, names_done);
    for (size_t i = 0; i < removed_count; i++)
        forget_unit(disks, removed[i]);
    for (const Fleet__ShareUnit *unit = wanted; unit < wanted + wanted_count; unit++) {
        forget_unit(disks, unit->name);
        if (unit->n_data_names == 0)
            continue;
        strlist_copy(NAME_MAP_ENSURE(&disks->units, unit->name, struct strlist),
                     &(struct strlist){.items = unit->data_names, .count = unit->n_data_names});
        disks->has_new_unit = true;
    }
}

struct disks *disks_new(const char *data_directory)
{
    struct disks *disks = NEW0(struct disks);

    disks->data_directory = xstrdup(data_directory);
    return disks;
}

static void series_done(struct series *series)
{
    if (series->running != NULL)
        (void)eventfd_write(series->running->cancel_fd, 1);
    survey_release(series->running);
    survey_release(series->latest);
}

void disks_free(struct disks *disks)
{
    series_done(&disks->space);
    series_done(&disks->sizes);
    series_done(&disks->uses);
    name_map_done(&disks->units, names_done);
    free(disks->data_directory);
    free(disks);
}
