/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/api/placement/cluster_view.h"

#include <inttypes.h>
#include <stdlib.h>

#include <uthash.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/hash_free.h"
#include "fleetd/api/machines/machines.h"
#include "fleetd/http/json.h"
#include "protocol/limits.h"
#include "raftstore/registry/contents.h"
#include "raftstore/registry/reboots/reboots.h"

/* The options of a content, which may be that of many units. */
struct known_options {
    const struct registry_content *content;
    json_t *json;
    UT_hash_handle hh;
};

struct view {
    const struct registry *registry;
    const struct scheduler *scheduler;
    const char *id;
    struct known_options *options;
    struct strbuf machines, units; /* Of the present page, with a comma before each. */
    struct strlist *pages;
};

/* ---- one machine, one unit ---- */

/* What the machine has left. Negative: units reserve more than it has now. */
static void set_free(json_t *json, const char *key, uint64_t all, uint64_t reserved)
{
    json_object_set_new(json, key, json_integer((json_int_t)all - (json_int_t)reserved));
}

static json_t *machine_json(const struct view *view, const struct registry_machine *machine)
{
    json_t *json = json_object();
    struct plan_room room;

    http_json_set_text(json, "id", machine->id);
    http_json_set_text(json, "hostname", machine->hostname);
    api_machine_set_metadata(json, machine);
    http_json_set_text(json, "state", api_machine_state(view->scheduler, machine));
    if (machine_has_reboot_mark(machine))
        http_json_set_text(json, "availability", "draining");
    else if (machine->availability != MACHINE_ACTIVE)
        http_json_set_text(json, "availability", api_machine_availability(machine));
    if (!scheduler_room(view->scheduler, machine->id, &room))
        return json;
    http_json_set_count(json, "reservedMemory", room.memory);
    http_json_set_count(json, "reservedCpuPercent", room.cpu);
    if (room.capacity.known) {
        http_json_set_count(json, "installedMemory", room.capacity.installed);
        set_free(json, "freeMemory", room.capacity.memory, room.memory);
        set_free(json, "freeCpuPercent", room.capacity.cpu, room.cpu);
    }
    return json;
}

/* Those of [X-Fleet]. */
static json_t *read_options(const struct registry_content *content)
{
    _cleanup_(unit_file_freep) struct unit_file *file = registry_content_parse(content);
    json_t *options = json_array();

    for (size_t i = 0; i < file->count; i++) {
        json_t *option;

        if (!streq(file->options[i].section, XFLEET_SECTION))
            continue;
        option = json_object();
        http_json_set_text(option, "name", file->options[i].name);
        http_json_set_text(option, "value", file->options[i].value);
        json_array_append_new(options, option);
    }
    return options;
}

static json_t *options_of(struct view *view, const struct registry_content *content)
{
    struct known_options *known;

    HASH_FIND_PTR(view->options, &content, known);
    if (known == NULL) {
        known = NEW0(struct known_options);
        known->content = content;
        known->json = read_options(content);
        HASH_ADD_PTR(view->options, content, known);
    }
    return json_incref(known->json);
}

static void set_reservation(json_t *json, const struct reservation *reservation)
{
    const unsigned a = reservation->memory[0].permyriad, b = reservation->memory[1].permyriad;
    const uint64_t bytes = reservation_memory(reservation, 0);

    http_json_set_nonzero(json, "reservedMemory", bytes);
    if (a + b > 0)
        json_object_set_new(json, "reservedMemoryPercent", json_real((a > b ? a : b) / 100.0));
    http_json_set_nonzero(json, "reservedCpuPercent", reservation->cpu);
}

static json_t *unit_json(struct view *view, const struct registry_unit *unit)
{
    const struct requirements *requirements = unit->requirements;
    json_t *json = json_object();

    http_json_set_text(json, "name", unit->name);
    http_json_set_text(json, "desiredState", unit_state_to_string(unit->desired));
    http_json_set_text(json, "machineID", unit->target);
    http_json_set_count(json, "generation", unit->generation);
    http_json_set_text(json, "hash", unit->content->hash);
    http_json_set_array(json, "options", options_of(view, unit->content));
    http_json_set_text(json, "scheduler", requirements->placement.scheduler);
    set_reservation(json, &requirements->reservation);
    if (unit->desired != UNIT_STATE_INACTIVE && unit->target[0] == '\0' && !requirements->global)
        json_object_set_new(json, "waits", json_true());
    return json;
}

/* ---- pages ---- */

/* 'next': the place of the next page; 0: this is the last one. */
static void end_page(struct view *view, size_t next)
{
    _cleanup_(freep) char *machines = strbuf_take(&view->machines), *units = strbuf_take(&view->units),
                          *token = next > 0 ? xasprintf("\"nextPageToken\":\"%s-%zu\",", view->id, next)
                                            : xstrdup("");

    strlist_take(view->pages,
                 xasprintf("{\"index\":%" PRIu64 ",\"machines\":[%s],%s\"units\":[%s]}",
                           registry_version(view->registry), machines[0] != '\0' ? machines + 1 : "", token,
                           units[0] != '\0' ? units + 1 : ""));
}

/* Takes over 'json'. */
static void add_item(struct view *view, struct strbuf *to, json_t *json)
{
    size_t size;
    _cleanup_(freep) char *text = http_json_print(json, &size);

    json_decref(json);
    if (view->machines.size + view->units.size + size > API_PAGE_SIZE_MAX)
        end_page(view, view->pages->count + 1);
    strbuf_add(to, ",");
    strbuf_add_bytes(to, text, size);
}

static void known_options_free(struct known_options *known)
{
    json_decref(known->json);
    free(known);
}

void api_cluster_print(const struct api_request *request, const char *only, const char *id,
                       struct strlist *ret)
{
    struct view view = {
        .registry = api_registry(request), .scheduler = api_scheduler(request), .id = id, .pages = ret};
    size_t machine_count, unit_count;
    const struct registry_machine *const *machines = registry_machines(view.registry, &machine_count);
    const struct registry_unit *const *units = registry_units(view.registry, &unit_count);

    for (size_t i = 0; i < machine_count; i++)
        add_item(&view, &view.machines, machine_json(&view, machines[i]));
    for (size_t i = 0; i < unit_count; i++) {
        const char *scheduler = units[i]->requirements->placement.scheduler;

        if (only[0] == '\0' || (scheduler != NULL && streq(scheduler, only)))
            add_item(&view, &view.units, unit_json(&view, units[i]));
    }
    end_page(&view, 0);
    HASH_FREE_ALL(view.options, known_options_free);
}
