/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/containers/generator.h"

#include <errno.h>
#include <fcntl.h>

#include "base/alloc.h"
#include "base/directory.h"
#include "base/file.h"
#include "base/libexec.h"
#include "base/parse.h"
#include "base/podman_generator.h"
#include "base/podman_runtime.h"
#include "fleetd/agent/containers/amend.h"
#include "fleetd/agent/containers/checks.h"
#include "fleetd/agent/containers/disk.h"
#include "fleetd/agent/containers/notes.h"
#include "fleetd/agent/containers/service.h"
#include "fleetd/agent/local_unit.h"
#include "units/exec_line.h"

#define DONE_FILE      "done" /* The generator has succeeded in this directory. */
#define HOSTS_FILE_MAX ((size_t)1 << 20)

static char *directory_of(const struct preparation *p, const struct container_state *state)
{
    return xasprintf("%s/%s", p->agent->podman.directory, state->input.key);
}

static int read_unit_file(const char *directory, const char *name, struct unit_file **ret, struct err *err)
{
    _cleanup_(freep) char *text = podman_file_read(directory, name);
    int r;

    if (text == NULL)
        return err_set(err, -errno, "cannot read %s/%s: %m", directory, name);
    r = unit_file_parse(text, strlen(text), ret, err);
    return r < 0 ? err_prefix(err, r, "%s", name) : 0;
}

int container_read_generated(const struct preparation *p, const struct container_state *state,
                             const char *service, struct unit_file **ret, struct err *err)
{
    _cleanup_(freep) char *directory = directory_of(p, state);

    return read_unit_file(directory, service, ret, err);
}

/* Podman copies the host's /etc/hosts into a container. */
static bool is_in_hosts_file(const char *name)
{
    _cleanup_(freep) char *text = NULL;

    if (file_read_at(AT_FDCWD, "/etc/hosts", FILE_REGULAR, HOSTS_FILE_MAX, &text, NULL) < 0)
        return false;
    for (char *rest = text, *line; (line = strsep(&rest, "\n")) != NULL;)
        for (char *words = strsep(&line, "#"); words != NULL;)
            if (strcasecmp(strsep(&words, " \t\r"), name) == 0)
                return true;
    return false;
}

/* The short name of a service hides no name of the host, unless the unit has it as an alias. */
static void list_hosts(const struct preparation *p, struct strlist *ret)
{
    const struct service_rules *rules = &p->requirements->service;

    for (size_t i = 0; i < p->assignment->n_needed_hosts; i++) {
        const char *entry = p->assignment->needed_hosts[i];
        _cleanup_(freep) char *name = xstrndup(entry, strcspn(entry, ":")),
                              *alias = xasprintf("%s:%s", name, name);

        if (!strlist_has(&rules->known, name) || strlist_has(&rules->aliases, alias) ||
            !is_in_hosts_file(name))
            strlist_add(ret, entry);
    }
}

static int make_input(const struct preparation *p, const struct container_state *state,
                      enum translation translation, struct generator_input *ret, struct err *err)
{
    const struct quadlet *quadlet = p->requirements->quadlet;
    _cleanup_(freep) struct unit_file **companions =
        xcalloc(quadlet->companion_count, sizeof(struct unit_file *));
    _cleanup_(strlist_done) struct strlist hosts = {0};
    unsigned keys[1 + EXPOSED_PORTS_MAX];
    const struct input_request request = {
        .unit = p->name,
        .file = p->file,
        .requirements = p->requirements,
        .companions = companions,
        .podman_version = p->agent->podman.version,
        .libexec = libexec_directory(),
        .image = state->image_name,
        .variables = p->assignment->environment,
        .hosts = &hosts,
        .secrets = &state->secrets,
        .long_values = &state->long_values,
        .port_keys = keys,
        .port_key_count = p->requirements->service.all_ports ? container_list_port_keys(&p->tokens, keys) : 0,
        .translation = translation,
        .prefers_runc = podman_prefers_runc(),
    };
    int r = 0;

    list_hosts(p, &hosts);
    for (size_t i = 0; i < quadlet->companion_count && r >= 0; i++) {
        const char *name = quadlet->companions[i].file;

        r = p->written.directory != NULL && strchr(name, '/') == NULL
                ? read_unit_file(p->written.directory, name, &companions[i], err)
                : err_set(err, -ENOENT, "%s was not sent with the unit", name);
    }
    if (r >= 0)
        r = generator_input_make(&request, ret, err);
    for (size_t i = 0; i < quadlet->companion_count; i++)
        unit_file_free(companions[i]);
    return r;
}

/* The newest translation that may have made the written unit. */
static enum translation written_translation(struct revision *written)
{
    _cleanup_(strlist_done) struct strlist numbers = {0};
    const struct unit_file *file = revision_file(written);
    unsigned number;

    written_unit_select(revision_tokens(written), CONTAINER_STEP ":" NOTE_TRANSLATION, &numbers);
    if (numbers.count > 0)
        return parse_unsigned(numbers.items[0], 0, TRANSLATION_NEWEST, &number) < 0 ? TRANSLATION_NEWEST
                                                                                    : number;
    if (file != NULL && unit_file_get(file, "Service", "TimeoutAbortSec") != NULL)
        return TRANSLATION_ABORT;
    return TRANSLATION_MOUNTS;
}

static bool gives_written_input(const struct preparation *p, const struct container_state *state,
                                const struct revision *written, enum translation translation)
{
    _cleanup_(generator_input_done) struct generator_input input = {0};
    _cleanup_(freep) char *token = NULL;

    if (make_input(p, state, translation, &input, &(struct err){0}) < 0)
        return false;
    token = xasprintf(CONTAINER_STEP ":" NOTE_GENERATED "%s", input.key);
    return strlist_has(revision_tokens(written), token);
}

/* The agent writes a unit's own revision again without a restart, so that gets the newest translation. But it
 * compares another revision with the written unit, and would restart the container for the translation alone,
 * even after a new Description=. Such a revision keeps the translation of the running unit. */
static enum translation choose_translation(const struct preparation *p, const struct container_state *state)
{
    const struct local_unit *unit = agent_find(p->agent, p->name);
    enum translation written;

    if (unit == NULL || unit->written == NULL || revision_has_hash(unit->written, p->assignment->hash))
        return TRANSLATION_NEWEST;
    written = written_translation(unit->written);
    if (written == TRANSLATION_NEWEST || !agent_unit_is_up(unit) ||
        p->assignment->restart > unit->record.asked)
        return TRANSLATION_NEWEST;
    for (int older = (int)written; older >= TRANSLATION_FIRST; older--)
        if (gives_written_input(p, state, unit->written, (enum translation)older))
            return (enum translation)older;
    return TRANSLATION_NEWEST;
}

/* A later assignment of the revision can have other variables, addresses or credentials. */
static int update_input(struct preparation *p, struct container_state *state, struct err *err)
{
    const enum translation translation = choose_translation(p, state);
    struct generator_input input = {0};
    const int r = make_input(p, state, translation, &input, err);

    if (r < 0)
        return r;
    if (!streq(input.key, state->input.key) || translation != state->translation) {
        podman_task_free(TAKE_PTR(state->task));
        free(TAKE_PTR(state->service));
        strlist_done(&state->resource_notes);
        state->next_resource = 0;
        strlist_done(&state->bridges);
        state->has_bridges = state->has_secrets = false;
    }
    generator_input_done(&state->input);
    state->input = input;
    state->translation = translation;
    return 0;
}

static enum prepare_result run_generator(struct preparation *p, struct container_state *state,
                                         const char *directory)
{
    _cleanup_(unit_file_freep) struct unit_file *service = unit_file_new();
    _cleanup_(freep) char *search = xasprintf("QUADLET_UNIT_DIRS=%s", directory),
                          *variable = exec_line_quote(search, false),
                          *path = exec_line_quote(directory, false),
                          *command = xasprintf(":%s -no-kmsg-log %s", podman_generator_find(), path),
                          *what = xasprintf("translate %s with Podman %s",
                                            p->requirements->quadlet->file_name, p->agent->podman.version);
    enum prepare_result result;
    struct err err = {0};

    for (size_t i = 0; i < state->input.count && state->task == NULL; i++) {
        const struct input_file *file = &state->input.files[i];

        if (podman_file_write(directory, file->name, file->text, strlen(file->text), &err) < 0)
            return prepare_fail(p, "%s", err.text);
    }
    unit_file_add(service, "Service", "Environment", variable);
    unit_file_add(service, "Service", "ExecStart", command);
    result = container_run(p, state, service, "setting up its container", what);
    if (result == PREPARE_DONE && podman_file_write(directory, DONE_FILE, "", 0, &err) < 0)
        return prepare_fail(p, "%s", err.text);
    return result;
}

/* A command with a variable needs the environment of its own service. */
static void run_before_start(struct unit_file *service, const struct unit_file *task)
{
    const char *command = unit_file_last(task, "Service", "ExecStart");

    if (command[0] != '\0' && strchr(command, '$') == NULL)
        container_add_preliminary(service, command);
}

/* "podman run" creates such a volume by itself. */
static bool is_plain_volume(const struct input_file *file, const struct unit_file *task)
{
    _cleanup_(freep) char *plain =
        xasprintf("podman volume create --ignore --label " INPUT_CHECKSUM_LABEL "=%s %s", file->checksum,
                  file->resource);

    return str_has_suffix(unit_file_last(task, "Service", "ExecStart"), plain);
}

/* A timer or Restart= starts the service without a preparation, perhaps after "podman system prune". */
static void add_recreations(struct unit_file *service, const struct preparation *p,
                            const struct container_state *state)
{
    for (size_t i = 0; i < state->input.count; i++) {
        const struct input_file *file = &state->input.files[i];
        _cleanup_(unit_file_freep) struct unit_file *generated = NULL, *task = NULL;

        /* container_make_resources() reports a missing file. */
        if (file->kind == QUADLET_NONE ||
            container_read_generated(p, state, file->service, &generated, NULL) < 0)
            continue;
        task = container_resource_service(generated, file, p->written.directory);
        /* Version 3.1 may have started a unit that is not restricted, and a change of its commands would
         * restart it. */
        if (!p->requirements->service.is_restricted || !is_plain_volume(file, task))
            run_before_start(service, task);
    }
    if (p->requirements->service.is_restricted)
        container_add_network_command(service, "ExecStartPre", p, state);
    if (p->requirements->quadlet->image_kind == QUADLET_IMAGE_ARCHIVE && p->requirements->job.ends) {
        _cleanup_(unit_file_freep) struct unit_file *task = unit_file_new();

        podman_add_command(task, &state->options, "pull --quiet", NULL,
                           PODMAN_ARGUMENTS("--", state->wanted));
        run_before_start(service, task);
    }
}

/* Applies the changes that only containers get, as far as the state's translation has them. */
static void amend_container(struct unit_file *service, const struct preparation *p,
                            struct container_state *state)
{
    const struct check_facts facts = {.unit = p->name,
                                      .stored = p->file,
                                      .requirements = p->requirements,
                                      .image_has_check = state->image.has_check,
                                      .is_root = geteuid() == 0};
    _cleanup_(unit_file_freep) struct unit_file *trial = unit_file_new();

    if (state->translation >= TRANSLATION_ABORT)
        container_limit_abort(service, p->name);
    if (state->translation >= TRANSLATION_STARTS) {
        container_take_checks(service, &facts);
        return;
    }
    UNIT_OPTION_FOREACH (option, service, NULL, NULL)
        unit_file_add(trial, option->section, option->name, option->value);
    state->lacks_repair |= container_take_checks(trial, &facts);
}

static void note_translation(struct preparation *p, const struct container_state *state)
{
    _cleanup_(freep) char *number = xasprintf("%u", (unsigned)state->translation);

    container_use(p, NOTE_TRANSLATION, number);
    if (state->lacks_repair)
        container_use(p, NOTE_OUTDATED, "");
}

enum prepare_result container_generate(struct preparation *p, struct container_state *state)
{
    _cleanup_(unit_file_freep) struct unit_file *generated = NULL, *amended = unit_file_new();
    _cleanup_(freep) char *directory = NULL, *done = NULL;
    enum prepare_result result = PREPARE_DONE;
    struct err err = {0};

    if (update_input(p, state, &err) < 0)
        return prepare_fail(p, "%s", err.text);
    container_use(p, NOTE_GENERATED, state->input.key);
    if (state->service != NULL) {
        note_translation(p, state);
        return PREPARE_DONE;
    }
    directory = directory_of(p, state);
    done = podman_file_read(directory, DONE_FILE);
    if (done == NULL || state->task != NULL)
        result = run_generator(p, state, directory);
    if (result != PREPARE_DONE)
        return result;
    if (read_unit_file(directory, p->name, &generated, &err) < 0) {
        podman_file_remove(directory, DONE_FILE);
        return prepare_fail(p, "Podman %s has generated no service: %s", p->agent->podman.version, err.text);
    }
    add_recreations(amended, p, state);
    container_amend(amended, generated, p->name, p->file, p->requirements);
    state->lacks_repair = state->translation < TRANSLATION_MOUNTS;
    if (p->requirements->quadlet->kind == QUADLET_CONTAINER)
        amend_container(amended, p, state);
    state->service = container_service(amended, p->file, &state->input);
    note_translation(p, state);
    return PREPARE_DONE;
}

void container_collect_generated(struct agent *agent, const struct strlist *used)
{
    _cleanup_(closedirp) DIR *dir = opendir(agent->podman.directory);

    DIRECTORY_FOREACH (entry, dir) {
        _cleanup_(freep) char *token = xasprintf(NOTE_GENERATED "%s", entry->d_name);

        if (strspn(entry->d_name, "0123456789abcdef") == UNIT_HASH_SIZE - 1 && !strlist_has(used, token))
            podman_file_remove(agent->podman.directory, entry->d_name);
    }
}
