/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/lease/stops.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/file.h"
#include "base/log.h"
#include "units/name.h"

static void remove_at(struct lease_stops *stops, size_t index)
{
    free(stops->items[index].unit);
    stops->count--;
    memmove(stops->items + index, stops->items + index + 1, (stops->count - index) * sizeof *stops->items);
    stops->is_unsaved = true;
}

static void append(struct lease_stops *stops, struct lease_stop stop)
{
    if (stops->count == LEASE_STOPS_MAX)
        remove_at(stops, 0);
    stop.unit = xstrdup(stop.unit);
    GROW(stops->items, stops->capacity, stops->count + 1);
    stops->items[stops->count++] = stop;
}

/* ---- the file ---- */

/* A line: UNIT BEGAN-WALL BEGAN DURATION STATE KEEPER-FAILED. Others are skipped. */
static void read_line(struct lease_stops *stops, const char *line)
{
    char unit[UNIT_NAME_MAX + 1];
    struct lease_stop stop = {.unit = unit};
    unsigned state, keeper_failed;

    /* NOLINTNEXTLINE(cert-err34-c): only fleet writes the file. */
    if (sscanf(line, "%256s %" SCNu64 " %" SCNu64 " %" SCNu64 " %u %u", unit, &stop.began_wall_ms,
               &stop.began_ms, &stop.duration_ms, &state, &keeper_failed) != 6 ||
        state >= LEASE_STOP_STATE_COUNT)
        return;
    stop.state = (enum lease_stop_state)state;
    stop.keeper_failed = keeper_failed != 0;
    append(stops, stop);
}

void lease_stops_open(struct lease_stops *stops, const char *path)
{
    const char *slash = strrchr(path, '/');
    _cleanup_(fclosep) FILE *f = fopen(path, "re");
    char line[512];

    if (f == NULL && errno != ENOENT)
        log_warn("cannot read %s, starting without it: %s", path, strerror(errno));
    *stops =
        (struct lease_stops){.directory = xstrndup(path, (size_t)(slash - path)), .name = xstrdup(slash + 1)};
    while (f != NULL && fgets(line, sizeof line, f) != NULL)
        read_line(stops, line);
}

void lease_stops_save(struct lease_stops *stops)
{
    _cleanup_(strbuf_done) struct strbuf text = {0};
    _cleanup_(closep) int directory_fd = -1;
    int r;

    if (!stops->is_unsaved || stops->directory == NULL)
        return;
    stops->is_unsaved = false;
    for (size_t i = 0; i < stops->count; i++) {
        const struct lease_stop *stop = &stops->items[i];

        strbuf_addf(&text, "%s %" PRIu64 " %" PRIu64 " %" PRIu64 " %d %d\n", stop->unit, stop->began_wall_ms,
                    stop->began_ms, stop->duration_ms, (int)stop->state, stop->keeper_failed);
    }
    directory_fd = open(stops->directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    r = directory_fd < 0 ? -errno : file_replace(directory_fd, stops->name, text.text ?: "", text.size, 0600);
    if (r < 0)
        log_warn("cannot write %s/%s: %s; after a restart of fleetd, a stop by the lease may lack its event",
                 stops->directory, stops->name, strerror(-r));
}

void lease_stops_done(struct lease_stops *stops)
{
    for (size_t i = 0; i < stops->count; i++)
        free(stops->items[i].unit);
    free(stops->items);
    free(stops->directory);
    free(stops->name);
    *stops = (struct lease_stops){0};
}

/* ---- the list ---- */

static struct lease_stop *find_lasting(const struct lease_stops *stops, const char *unit)
{
    for (size_t i = 0; i < stops->count; i++)
        if (stops->items[i].state == LEASE_STOP_LASTING && streq(stops->items[i].unit, unit))
            return &stops->items[i];
    return NULL;
}

void lease_stops_begin(struct lease_stops *stops, struct lease_stop stop)
{
    if (find_lasting(stops, stop.unit) != NULL)
        return;
    stop.state = LEASE_STOP_LASTING;
    append(stops, stop);
    stops->is_unsaved = true;
}

void lease_stops_end(struct lease_stops *stops, const char *unit, enum lease_stop_state state,
                     uint64_t now_ms)
{
    struct lease_stop *stop = find_lasting(stops, unit);

    if (stop == NULL)
        return;
    stop->state = state;
    stop->duration_ms = now_ms > stop->began_ms ? now_ms - stop->began_ms : 0;
    stops->is_unsaved = true;
    stops->ended_count++;
}

void lease_stops_forget(struct lease_stops *stops, const char *unit, uint64_t began_wall_ms)
{
    for (size_t i = stops->count; i-- > 0;) {
        const struct lease_stop *stop = &stops->items[i];

        if (stop->state != LEASE_STOP_LASTING && stop->began_wall_ms == began_wall_ms &&
            streq(stop->unit, unit))
            remove_at(stops, i);
    }
}

void lease_stops_add_lasting(const struct lease_stops *stops, struct strlist *units)
{
    for (size_t i = 0; i < stops->count; i++)
        if (stops->items[i].state == LEASE_STOP_LASTING)
            strlist_add(units, stops->items[i].unit);
}
