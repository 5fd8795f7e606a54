/* SPDX-License-Identifier: Apache-2.0 */
/* The parts of the step that concern Podman's volumes and networks (state.h). */
#include <config.h>

#include "fleetd/agent/containers/state.h"

#include "base/alloc.h"
#include "base/bridge.h"
#include "fleetd/agent/containers/generator.h"
#include "fleetd/agent/containers/notes.h"
#include "fleetd/agent/containers/service.h"
#include "fleetd/agent/ports/private_step.h"
#include "fleetd/agent/prepare/steps.h"
#include "protocol/private_ports.h"

enum prepare_result container_check_volumes(struct preparation *p, struct container_state *state)
{
    const Fleet__ShareUnit *share = p->assignment;
    _cleanup_(unit_file_freep) struct unit_file *service = podman_service_new(&state->options);
    _cleanup_(strlist_done) struct strlist wanted = {0}, present = {0};
    enum prepare_result result;

    for (size_t i = 0; i < share->n_state_directories; i++)
        if (str_has_prefix(share->state_directories[i], QUADLET_VOLUME_PREFIX))
            strlist_add(&wanted, share->state_directories[i] + strlen(QUADLET_VOLUME_PREFIX));
    if (state->keeps_running)
        return PREPARE_DONE;
    /* If the leader records the volumes meanwhile, the unit is running with them. */
    if (state->has_volumes || wanted.count == 0) {
        state->has_volumes = true;
        return PREPARE_DONE;
    }
    podman_add_command(service, &state->options, "volume ls", "volume {{.Name}}", NULL);
    result = container_run(p, state, service, "checking its volumes", "list the volumes");
    if (result != PREPARE_DONE)
        return result;
    podman_output_values(state->output, "volume", &present);
    for (size_t i = 0; i < wanted.count; i++)
        if (!strlist_has(&present, wanted.items[i])) {
            _cleanup_(freep) char *name = xasprintf(QUADLET_VOLUME_PREFIX "%s", wanted.items[i]),
                                  *text = state_check_describe_missing(p->name, p->file, name);

            return prepare_fail(p, "%s", text);
        }
    state->has_volumes = true;
    return PREPARE_DONE;
}

#define CHECKSUM_FORMAT "checksum {{index .Labels \"" INPUT_CHECKSUM_LABEL "\"}}"
#define DRIVER_FORMAT   "driver {{.Driver}}"
#define OPTIONS_FORMAT                                                 \
    "options Driver={{.Driver}} Device={{index .Options \"device\"}} " \
    "Type={{index .Options \"type\"}} Options={{index .Options \"o\"}} ."

/* For a volume that fleet has not made from a file. A value with a specifier only has to be set. */
static bool lacks_options(const struct input_file *file, const char *output)
{
    static const char *const names[] = {"Device", "Driver", "Options", "Type"};
    _cleanup_(unit_file_freep) struct unit_file *wanted = NULL;
    _cleanup_(strlist_done) struct strlist lines = {0};
    struct err err = {0};

    podman_output_values(output, "options", &lines);
    if (lines.count == 0 || unit_file_parse(file->text, strlen(file->text), &wanted, &err) < 0)
        return false;
    for (size_t i = 0; i < ARRAY_SIZE(names); i++) {
        _cleanup_(freep) char *value = quadlet_last(wanted, "Volume", names[i]),
                              *set = xasprintf("%s=%s ", names[i], value),
                              *unset = xasprintf("%s= ", names[i]);
        /* User= and Group= become further mount options. */
        const char *expected = streq(names[i], "Options") ? value : set;

        if (value[0] != '\0' && (strstr(lines.items[0], unset) != NULL ||
                                 (strchr(value, '%') == NULL && strstr(lines.items[0], expected) == NULL)))
            return true;
    }
    return false;
}

static void add_note(struct container_state *state, const char *kind, const struct input_file *file)
{
    unsigned count = 0;

    for (size_t i = 0; i < state->resource_notes.count; i++)
        count += str_has_prefix(state->resource_notes.items[i], kind);
    if (count < NOTES_MAX)
        strlist_take(&state->resource_notes, container_note(kind, file->source));
}

static enum prepare_result make_resource(struct preparation *p, struct container_state *state,
                                         const struct input_file *file)
{
    const char *kind = quadlet_suffix(file->kind) + 1;
    _cleanup_(unit_file_freep) struct unit_file *generated = NULL, *service = NULL;
    _cleanup_(freep) char *doing = xasprintf("checking the %s %s", kind, file->resource),
                          *what = xasprintf("create the %s of %s", kind, file->source),
                          *verb = xasprintf("-%s inspect", kind);
    _cleanup_(strlist_done) struct strlist checksums = {0}, drivers = {0};
    enum prepare_result result;
    struct err err = {0};

    if (container_read_generated(p, state, file->service, &generated, &err) < 0)
        return prepare_fail(p, "%s", err.text);
    service = container_resource_service(generated, file, p->written.directory);
    podman_add_command(service, &state->options, verb,
                       file->kind == QUADLET_VOLUME ? CHECKSUM_FORMAT "{{println}}" OPTIONS_FORMAT
                                                    : CHECKSUM_FORMAT "{{println}}" DRIVER_FORMAT,
                       PODMAN_ARGUMENTS("--", file->resource));
    result = container_run(p, state, service, doing, what);
    if (result != PREPARE_DONE)
        return result;
    podman_output_values(state->output, "checksum", &checksums);
    if (checksums.count > 0 ? !strlist_has(&checksums, file->checksum) : lacks_options(file, state->output))
        add_note(state, NOTE_DIFFERS, file);
    podman_output_values(state->output, "driver", &drivers);
    if (file->kind == QUADLET_NETWORK && (checksums.count == 0 || !strlist_has(&drivers, "bridge")))
        add_note(state, NOTE_OUTSIDE, file);
    return PREPARE_DONE;
}

static void keep_notes(struct preparation *p, const char *kind)
{
    _cleanup_(freep) char *prefix = xasprintf(CONTAINER_STEP ":%s", kind);
    _cleanup_(strlist_done) struct strlist files = {0};

    written_unit_select(revision_tokens(p->unit->written), prefix, &files);
    for (size_t i = 0; i < files.count; i++)
        container_use(p, kind, files.items[i]);
}

enum prepare_result container_make_resources(struct preparation *p, struct container_state *state)
{
    if (state->keeps_running) {
        keep_notes(p, NOTE_DIFFERS);
        keep_notes(p, NOTE_OUTSIDE);
        return PREPARE_DONE;
    }
    for (; state->next_resource < state->input.count; state->next_resource++) {
        const struct input_file *file = &state->input.files[state->next_resource];
        const enum prepare_result result =
            file->kind != QUADLET_NONE ? make_resource(p, state, file) : PREPARE_DONE;

        if (result != PREPARE_DONE)
            return result;
    }
    for (size_t i = 0; i < state->resource_notes.count; i++)
        prepare_use(p, state->resource_notes.items[i]);
    return PREPARE_DONE;
}

#define BRIDGE_FORMAT "bridge {{if eq .Driver \"bridge\"}}{{.NetworkInterface}}{{end}}"

/* Asks Podman for the names of its bridges. The rules for private ports
 * tell this host's containers from other hosts by these names. */
enum prepare_result container_find_bridges(struct preparation *p, struct container_state *state)
{
    if (!state->has_bridges && !p->requirements->service.is_restricted &&
        strstr(state->service, " --net") != NULL) {
        _cleanup_(unit_file_freep) struct unit_file *service = podman_service_new(&state->options);
        enum prepare_result result;

        podman_add_command(service, &state->options, "network ls", BRIDGE_FORMAT, NULL);
        result = container_run(p, state, service, "listing the networks", "list the networks");
        if (result != PREPARE_DONE)
            return result;
        podman_output_values(state->output, "bridge", &state->bridges);
        strlist_sort(&state->bridges);
    }
    state->has_bridges = true;
    for (size_t i = 0; i < state->bridges.count; i++) {
        const char *name = state->bridges.items[i];
        _cleanup_(freep) char *token = container_note(PORTS_BRIDGE, name);

        if (name[0] != '\0' && !str_has_prefix(name, PODMAN_BRIDGES) && bridge_kind_of(name) != BRIDGE_UPLINK)
            private_step_use(p, token);
    }
    return PREPARE_DONE;
}
