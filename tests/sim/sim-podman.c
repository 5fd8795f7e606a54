/* SPDX-License-Identifier: Apache-2.0 */
/* Simulates Podman and its Quadlet generator, as the agent's tasks run them (fleetd/agent/containers/task.h).
 * The registry has one image. Images, volumes and secrets are files of the host, and no command fails. */
#include <config.h>

#include <stdio.h>

#include "base/alloc.h"
#include "base/podman_generator.h"
#include "fleetd/machine/podman_version.h"
#include "tests/sim/sim-systemd.h"
#include "units/quadlet/quadlet.h"

#define IMAGES   "/podman/images"
#define IMAGE_ID "1111111111111111111111111111111111111111111111111111111111111111"
#define DIGEST   "sha256:2222222222222222222222222222222222222222222222222222222222222222"

bool podman_version_refresh(struct podman_version *version)
{
    if (!sim.has_podman || version->text[0] != '\0')
        return false;
    snprintf(version->text, sizeof version->text, "5.4.2");
    return true;
}

/* ---- the generator ---- */

const char *podman_generator_find(void)
{
    return PODMAN_GENERATOR_DEFAULT;
}

static struct unit_file *parse(const char *text)
{
    struct unit_file *file;

    if (unit_file_parse(text, strlen(text), &file, NULL) < 0)
        sim_fail("a file for Podman cannot be read");
    return file;
}

static char *translate(const char *text)
{
    static const char *const flags[][2] = {
        {"Volume", "-v "},
        {"Mount", "--mount "},
        {"PublishPort", "--publish "},
        {"Secret", "--secret "},
        {"PodmanArgs", ""},
        {"Image", ""},
        {"Exec", ""},
    };
    _cleanup_(unit_file_freep) struct unit_file *input = parse(text), *service = unit_file_new();
    _cleanup_(strbuf_done) struct strbuf command = {0};

    UNIT_OPTION_FOREACH (option, input, NULL, NULL)
        unit_file_add(service, streq(option->section, "Container") ? "X-Container" : option->section,
                      option->name, option->value);
    strbuf_add(&command, "/usr/bin/podman run --name systemd-%N --cidfile=%t/%N.cid --replace --rm");
    for (size_t i = 0; i < ARRAY_SIZE(flags); i++)
        UNIT_OPTION_FOREACH (option, input, "Container", flags[i][0])
            strbuf_addf(&command, " %s%s", flags[i][1], option->value);
    unit_file_add(service, "Service", "ExecStart", command.text);
    return unit_file_serialize(service, NULL);
}

static void generate(struct sim_host *host, const char *directory)
{
    _cleanup_(strlist_done) struct strlist names = {0};

    sim_files_list(host, directory, &names);
    for (size_t i = 0; i < names.count; i++)
        if (quadlet_kind_of(names.items[i]) == QUADLET_CONTAINER) {
            _cleanup_(freep) char *name = quadlet_service_name(names.items[i], NULL),
                                  *text = translate(sim_file(host, directory, names.items[i]));

            sim_file_write(host, directory, name, text);
        }
}

/* ---- Podman ---- */

/* Prints the name of each file in the directory between two texts. */
static void list(const struct sim_host *host, const char *directory, const char *before, const char *after,
                 struct strbuf *output)
{
    _cleanup_(strlist_done) struct strlist names = {0};

    sim_files_list(host, directory, &names);
    for (size_t i = 0; i < names.count; i++)
        strbuf_addf(output, "%s%s%s\n", before, names.items[i], after);
}

static void run_command(struct sim_host *host, const char *line, struct strbuf *output)
{
    char path[256], name[64];

    if (sscanf(line, PODMAN_GENERATOR_DEFAULT " -no-kmsg-log%*[ \"]%255[^\"]", path) == 1) {
        generate(host, path);
    } else if (str_has_prefix(line, "podman pull ")) {
        sim_file_write(host, IMAGES, IMAGE_ID, "");
        list(host, IMAGES, "", "", output);
    } else if (str_has_prefix(line, "podman images ")) {
        list(host, IMAGES, "listed ", " " SIM_IMAGE, output);
    } else if (str_has_prefix(line, "podman image inspect ")) {
        list(host, IMAGES, "image ", "\ndigest " DIGEST "\ntag " SIM_IMAGE, output);
    } else if (str_has_prefix(line, "podman rmi ")) {
        sim_files_remove(host, IMAGES);
    } else if (str_has_prefix(line, "podman volume ls ")) {
        list(host, SIM_VOLUMES, "volume ", "", output);
    } else if (sscanf(line, "podman secret create %*[^/]%255[^'\\]%*[^\"]\" %63s", path, name) == 2) {
        sim_file_write(host, SIM_SECRETS, name, path);
    } else if (sscanf(line, "podman secret rm --ignore -- %63s", name) == 1) {
        sim_file_write(host, SIM_SECRETS, name, NULL);
    } else if (!str_has_prefix(line, "podman secret inspect ") &&
               !str_has_prefix(line, "podman manifest inspect ")) {
        sim_fail("tests/sim/sim-podman.c does not know the command %s", line);
    }
}

void sim_podman_run(struct sim_host *host, const char *text)
{
    _cleanup_(unit_file_freep) struct unit_file *service = parse(text);
    _cleanup_(strbuf_done) struct strbuf output = {0};

    strbuf_add(&output, "");
    UNIT_OPTION_FOREACH (option, service, "Service", "ExecStart")
        run_command(host, option->value + strspn(option->value, "-:"), &output);
    sim_file_write(host, "", unit_file_last(service, "Service", "StandardOutput") + strlen("append:"),
                   output.text);
}
