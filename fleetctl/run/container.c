/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/run/container.h"

#include <errno.h>
#include <jansson.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "protocol/console.h"
#include "units/exec_line.h"
#include "units/quadlet/flags.h"
#include "units/quadlet/names.h"
#include "units/quadlet/shipped_mounts.h"
#include "units/quadlet/values.h"
#include "units/text.h"

#define EMPTY_VARIABLE "FLEET_EMPTY"

/* Appends a word that passes Podman's generator and systemd unchanged. The generator ends a command at an
 * empty word, and systemd ends it at a semicolon. */
static void add_word(struct unit_file *job, struct strbuf *line, const char *word, bool is_array)
{
    _cleanup_(freep) char *quoted = exec_line_quote(word, is_array);

    strbuf_add(line, line->size > 0 ? " " : "");
    if (word[0] == '\0' || streq(word, ";")) {
        unit_file_add(job, "Service", "Environment", EMPTY_VARIABLE "=");
        strbuf_addf(line, "%s${" EMPTY_VARIABLE "}", word);
        return;
    }
    for (const char *c = quoted; *c != '\0'; c++)
        strbuf_add_bytes(line, *c == '$' ? "$$" : c, *c == '$' ? 2 : 1);
}

/* The generator puts PodmanArgs= behind its own flags, so these win over the model's options. */
static void add_flag(struct unit_file *job, const char *name, const char *value)
{
    _cleanup_(freep) char *flag = xasprintf("--%s=%s", name, value);
    _cleanup_(strbuf_done) struct strbuf line = {0};

    add_word(job, &line, flag, false);
    unit_file_add(job, "Container", "PodmanArgs", line.text);
}

static void add_command(struct unit_file *job, const struct run_container *run)
{
    _cleanup_(strbuf_done) struct strbuf line = {0};

    for (size_t i = 0; i < run->command->count; i++)
        add_word(job, &line, run->command->items[i], run->is_array);
    if (line.size > 0)
        unit_file_add(job, "Container", "Exec", line.text);
}

/* As for "docker compose run", the value may have several words, or none. */
static int add_entrypoint(struct unit_file *job, const char *value, struct err *err)
{
    _cleanup_(strlist_done) struct strlist words = {0};
    json_auto_t *array = json_array();
    _cleanup_(freep) char *text = NULL;

    text_split_words(value, false, &words);
    for (size_t i = 0; i < words.count; i++)
        if (json_array_append_new(array, json_string(words.items[i])) < 0)
            return err_set(err, -EINVAL, "--entrypoint is not valid UTF-8");
    text = json_dumps(array, JSON_COMPACT);
    unit_file_remove(job, "Container", "Entrypoint");
    add_flag(job, "entrypoint", words.count > 0 ? text : "");
    return 0;
}

/* Whether the value of Secret= sets the variable of this assignment. */
static bool is_secret_of(const char *written, const char *assignment)
{
    _cleanup_(freep) char *value = quadlet_secret_name_first(written);
    _cleanup_(strlist_done) struct strlist parts = {0};
    const char *target = "";

    strlist_add_split(&parts, value, ',');
    for (size_t i = 0; i < parts.count; i++)
        if (i == 0 || str_has_prefix(parts.items[i], "target="))
            target = parts.items[i] + (i == 0 ? 0 : strlen("target="));
    return strlist_has(&parts, "type=env") && str_has_prefix(assignment, target) &&
           assignment[strlen(target)] == '=';
}

/* For Podman, a secret wins over a variable. The agent adds no secret of an env_file for a name in
 * Environment=. */
static void add_variable(struct unit_file *job, const char *assignment)
{
    _cleanup_(strlist_done) struct strlist secrets = {0}, kept = {0};
    _cleanup_(strbuf_done) struct strbuf word = {0};
    _cleanup_(freep) char *line = NULL;

    add_word(job, &word, assignment, false);
    unit_file_add(job, "Container", "Environment", word.text);
    add_flag(job, "env", assignment);
    quadlet_list(job, "Container", "Secret", &secrets);
    for (size_t i = 0; i < secrets.count; i++)
        if (!is_secret_of(secrets.items[i], assignment))
            strlist_add(&kept, secrets.items[i]);
    if (kept.count == secrets.count)
        return;
    line = quadlet_join(&(struct unit_option){.name = "Secret"}, &kept);
    unit_file_remove(job, "Container", "Secret");
    if (kept.count > 0)
        unit_file_add(job, "Container", "Secret", line);
}

static int add_user(struct unit_file *job, const struct run_options *o, struct err *err)
{
    _cleanup_(freep) char *user = NULL;

    if (o->uid == NULL)
        return o->gid == NULL ? 0 : err_set(err, -EINVAL, "for a container, --gid needs --uid");
    user = xasprintf("%s%s%s", o->uid, o->gid != NULL ? ":" : "", o->gid ?: "");
    add_flag(job, "user", user);
    /* A job of another user must not take the files away from its model, which may be running. */
    shipped_mounts_keep_all_owners(job);
    return 0;
}

/* With "passthrough", the command gets the relay's pipes themselves. Otherwise Podman would copy the bytes,
 * and its end would look like the end of the input. */
static void add_streams(struct unit_file *job, enum container_streams streams)
{
    unit_file_add(job, "Container", "LogDriver", streams == STREAMS_PIPE ? "passthrough" : "none");
    if (streams == STREAMS_TERMINAL)
        unit_file_add(job, QUADLET_SECTION, CONSOLE_OPTION, "yes");
    else
        add_flag(job, "interactive", "true");
}

void run_container_name(struct unit_file *job, const char *unit)
{
    _cleanup_(freep) char *name = xasprintf("%.*s.container", (int)(strlen(unit) - strlen(".service")), unit);

    unit_file_remove(job, QUADLET_SECTION, QUADLET_FILE_OPTION);
    unit_file_add(job, QUADLET_SECTION, QUADLET_FILE_OPTION, name);
}

int run_container_complete(struct unit_file *job, const struct run_container *run, struct err *err)
{
    run_container_name(job, run->unit);
    add_command(job, run);
    add_streams(job, run->streams);
    if (run->directory != NULL)
        add_flag(job, "workdir", run->directory);
    for (size_t i = 0; i < run->variables->count; i++)
        add_variable(job, run->variables->items[i]);
    if (run->options->entrypoint != NULL && add_entrypoint(job, run->options->entrypoint, err) < 0)
        return -EINVAL;
    return add_user(job, run->options, err);
}

bool run_container_can_wait(const struct unit_file *file)
{
    _cleanup_(strlist_done) struct strlist flags = {0};

    quadlet_own_flags(file, &flags);
    return streq(quadlet_flag_last(&flags, "pid") ?: "private", "private");
}
