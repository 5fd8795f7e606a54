/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "units/quadlet/rules.h"

#include <ctype.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "units/name.h"
#include "units/options.h"
#include "units/quadlet/flags.h"
#include "units/quadlet/ports.h"
#include "units/text.h"

#define STOP_TIMEOUT_DEFAULT_S 10u /* Podman's. */
#define STOP_MARGIN_MS         5000u

static bool is_below(const char *path, const char *directory)
{
    return str_has_prefix(path, directory) && strchr("/", path[strlen(directory)]) != NULL;
}

bool quadlet_mount_has_state(const struct quadlet_mount *mount)
{
    static const char *const stateless[] = {
        "/run", "/var/run", "/dev", "/sys", "/proc",          "%t",
        "%d",   "%Y",       ".",    "..",   "/etc/localtime", "/etc/timezone"};

    for (size_t i = 0; i < ARRAY_SIZE(stateless); i++)
        if (is_below(mount->source, stateless[i]))
            return false;
    return mount->is_writable && mount->source[0] != '\0' && !str_has_suffix(mount->source, ".sock") &&
           !str_has_suffix(mount->source, ".socket");
}

/* Whether all instances of a template have some volume in common. */
static bool shares_volume(const struct quadlet *own, const struct unit_file *file)
{
    _cleanup_(quadlet_freep) struct quadlet *open = quadlet_new(file, NULL);

    for (size_t i = 0; i < open->mount_count; i++) {
        const char *name = open->mounts[i].volume ?: open->mounts[i].source;

        open->mounts[i].is_writable |= i < own->mount_count && own->mounts[i].is_writable; /* By Sticky=. */
        if (quadlet_mount_has_state(&open->mounts[i]) && !unit_name_text_varies(name) &&
            strstr(name, "%I") == NULL)
            return true;
    }
    return false;
}

/* A service that only reads a path of its host is not tied to a writer: each host may have that path. */
static void add_data(struct requirements *r, const struct quadlet_mount *mount)
{
    const char *source = mount->source;
    _cleanup_(freep) char *name = NULL;

    if (!quadlet_mount_has_state(&(struct quadlet_mount){.source = mount->source, .is_writable = true}) ||
        (!mount->is_writable && !mount->is_volume && !r->job.ends))
        return;
    source += str_has_prefix(source, STATE_ROOT) ? strlen(STATE_ROOT) : str_has_prefix(source, "%S/") ? 3 : 0;
    name = mount->is_volume ? xasprintf(QUADLET_VOLUME_PREFIX "%s", mount->volume ?: source)
                            : xstrndup(source, strlen(source) - str_has_suffix(source, "/"));
    state_add_data(&r->state, name, mount->is_writable);
}

static void add_argument_mount(struct requirements *r, const char *option, const char *value,
                               const char *unit)
{
    _cleanup_(freep) char *expanded = unit != NULL ? unit_name_expand(unit, value) : xstrdup(value);
    _cleanup_(quadlet_mount_done) struct quadlet_mount mount = quadlet_mount_read(option, expanded);
    struct state_rules *state = &r->state;
    const size_t before = state->directories.count;

    add_data(r, &mount);
    if (!quadlet_mount_has_state(&mount))
        return;
    state->has_argument_volume = true;
    state->is_shared = state->is_shared || !unit_name_text_varies(value);
    if (mount.is_volume)
        state_take_directory(state, xasprintf(QUADLET_VOLUME_PREFIX "%s", mount.source));
    else
        state->has_others = true;
    state->argument_count += state->directories.count - before;
}

static void imply_argument_state(struct requirements *r, const struct unit_file *file, const char *unit)
{
    _cleanup_(strlist_done) struct strlist flags = {0}, values = {0};
    size_t volumes;

    quadlet_own_flags(file, &flags);
    quadlet_flag_values(&flags, "volume", &values);
    volumes = values.count;
    quadlet_flag_values(&flags, "mount", &values);
    for (size_t i = 0; i < values.count && i < QUADLET_VALUES_MAX; i++)
        if (unit_name_expanded_max(values.items[i]) <= QUADLET_VALUE_MAX)
            add_argument_mount(r, i < volumes ? "Volume" : "Mount", values.items[i], unit);
}

static void imply_state(struct requirements *r, const struct unit_file *file)
{
    struct state_rules *state = &r->state;

    for (size_t i = 0; i < r->quadlet->mount_count; i++) {
        const struct quadlet_mount *mount = &r->quadlet->mounts[i];

        add_data(r, mount);
        if (!quadlet_mount_has_state(mount))
            continue;
        state->has_volume = true;
        if (mount->volume != NULL)
            state_take_directory(state, xasprintf(QUADLET_VOLUME_PREFIX "%s", mount->volume));
        else if (!is_below(mount->source, "%S") || state->directories.count == 0)
            state->has_others = true;
    }
    if (!state->has_volume)
        return;
    state->is_shared = state->is_shared || shares_volume(r->quadlet, file);
    state->follows_setting = false;
}

/* Memory=, or else Podman's --memory in PodmanArgs=. The caller owns it; "": there is none. */
static char *memory_limit(const struct unit_file *file, const char *section)
{
    _cleanup_(strlist_done) struct strlist words = {0};
    _cleanup_(freep) char *own = quadlet_last(file, section, "Memory");
    const char *found = own;

    quadlet_list(file, section, "PodmanArgs", &words);
    for (size_t i = 0; i < words.count; i++) {
        if (str_has_prefix(words.items[i], "--memory="))
            found = words.items[i] + strlen("--memory=");
        else if ((streq(words.items[i], "--memory") || streq(words.items[i], "-m")) && i + 1 < words.count)
            found = words.items[i + 1];
    }
    return xstrdup(found);
}

/* Podman also accepts "512m" and "512mb". */
static void imply_reservation(struct requirements *r, const struct unit_file *file)
{
    _cleanup_(freep) char *limit = memory_limit(file, quadlet_section(r->quadlet->kind));
    char *suffix = limit + strspn(limit, "0123456789.");

    if (suffix[0] != '\0') {
        suffix[0] = (char)toupper((unsigned char)suffix[0]);
        suffix[1] = '\0';
    }
    if (r->reservation.memory_option == NULL &&
        reservation_parse_size(limit, &r->reservation.memory[0].bytes))
        r->reservation.memory_option = "Memory";
}

void quadlet_imply_rules(struct requirements *r, const struct unit_file *file, const char *unit)
{
    struct requirements_metadata *podman =
        xfleet_metadata(r, QUADLET_MACHINE_KEY, strlen(QUADLET_MACHINE_KEY));

    if (podman->values.count + podman->patterns.count == 0)
        strlist_add(&podman->patterns, "*");
    imply_state(r, file);
    imply_argument_state(r, file, unit);
    quadlet_imply_ports(&r->service, r->quadlet, file);
    imply_reservation(r, file);
    for (size_t i = 0; i < r->quadlet->secrets.count; i++)
        credential_uses_add_secret(&r->credentials, r->quadlet->secrets.items[i]);
    UNIT_OPTION_FOREACH (option, file, NULL, "Secret")
        if (unit_name_text_varies(option->value))
            r->credentials.vary = true;
    if (r->era < REQUIREMENTS_CONTAINERS)
        r->era = REQUIREMENTS_CONTAINERS;
    if (r->era < REQUIREMENTS_REPLICATION && str_has_prefix(r->quadlet->image, QUADLET_SENT_DIRECTORY))
        r->era = REQUIREMENTS_REPLICATION;
    r->prepare.needed = true;
}

uint64_t quadlet_stop_ms(const struct unit_file *file)
{
    _cleanup_(freep) char *text = quadlet_last(file, "Container", "StopTimeout");
    unsigned seconds;
    uint64_t ms;

    if (!text_number(text, text + strlen(text), UINT16_MAX, &seconds))
        seconds = STOP_TIMEOUT_DEFAULT_S;
    ms = (uint64_t)seconds * 1000 + STOP_MARGIN_MS;
    return ms < REQUIREMENTS_STOP_MAX_MS ? ms : REQUIREMENTS_STOP_MAX_MS;
}
