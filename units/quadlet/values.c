/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "units/quadlet/values.h"

#include <stdlib.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "units/files/manifest.h"
#include "units/text.h"
#include "units/xfleet.h"

#define PORT_MAX 65535

/* ---- lines ---- */

static bool has_words(const struct unit_option *option)
{
    static const char *const names[] = {"Environment", "EnvironmentFile", "Mount", "PodmanArgs", "Secret"};

    return STR_INDEX(names, option->name) >= 0;
}

void quadlet_split(const struct unit_option *option, struct strlist *ret)
{
    _cleanup_(freep) char *line = xfleet_join_lines(option->value);
    const char *start = line, *end = line + strlen(line);

    if (has_words(option)) {
        text_split_words(line, false, ret);
        return;
    }
    text_trim(&start, &end);
    if (end - start >= 2 && start[0] == '"' && end[-1] == '"') {
        start++;
        end--;
    }
    if (start < end)
        strlist_take(ret, xstrndup(start, (size_t)(end - start)));
}

static void add_word(struct strbuf *line, const char *word)
{
    strbuf_add(line, line->size > 0 ? " \"" : "\"");
    for (const char *p = word; *p != '\0'; p++) {
        if (*p == '"' || *p == '\\' || (unsigned char)*p < ' ')
            strbuf_addf(line, "\\x%02x", (unsigned)*p);
        else
            strbuf_add_bytes(line, p, 1);
    }
    strbuf_add(line, "\"");
}

char *quadlet_join(const struct unit_option *option, const struct strlist *values)
{
    struct strbuf line = {0};

    for (size_t i = 0; i < values->count; i++) {
        if (has_words(option))
            add_word(&line, values->items[i]);
        else
            strbuf_add(&line, values->items[i]);
    }
    return strbuf_take(&line);
}

void quadlet_list(const struct unit_file *file, const char *section, const char *name, struct strlist *ret)
{
    UNIT_OPTION_FOREACH (option, file, section, name) {
        if (option->value[0] == '\0')
            strlist_done(ret);
        quadlet_split(option, ret);
    }
}

char *quadlet_last(const struct unit_file *file, const char *section, const char *name)
{
    _cleanup_(strlist_done) struct strlist values = {0};

    quadlet_list(file, section, name, &values);
    return xstrdup(values.count > 0 ? values.items[values.count - 1] : "");
}

/* ---- Volume= and Mount= ---- */

static bool is_path(const char *source)
{
    /* These specifiers are a part of a name; all others are directories. */
    const bool is_directory = source[0] == '%' && strchr("aAbBgGHiIjJlmMnNopPquUvwW", source[1]) == NULL;

    return source[0] == '/' || source[0] == '.' || source[0] == '$' || source[0] == '~' || is_directory;
}

/* [SOURCE:]TARGET[:OPTIONS] */
static struct quadlet_mount read_volume(const char *value)
{
    _cleanup_(strlist_done) struct strlist options = {0};
    const char *colon = strchr(value, ':'), *target = colon != NULL ? colon + 1 : value,
               *rest = strchrnul(target, ':');
    struct quadlet_mount mount = {
        .source = xstrndup(value, colon != NULL ? (size_t)(colon - value) : 0),
        .target = xstrndup(target, (size_t)(rest - target)),
    };

    strlist_add_split(&options, rest + (rest[0] == ':'), ',');
    /* With "O", an overlay takes what the container writes, and ends with the container. */
    mount.is_writable = !strlist_has(&options, "ro") && !strlist_has(&options, "O");
    mount.is_volume = mount.source[0] != '\0' && !is_path(mount.source);
    return mount;
}

/* The value of the last field KEY=VALUE with one of the keys; "true" for a bare key; NULL: there is none. */
static const char *find_field(const struct strlist *fields, const char *keys)
{
    _cleanup_(strlist_done) struct strlist names = {0};

    strlist_add_split(&names, keys, ' ');
    for (size_t i = fields->count; i-- > 0;) {
        const char *field = fields->items[i], *equals = strchrnul(field, '=');
        _cleanup_(freep) char *key = xstrndup(field, (size_t)(equals - field));

        if (strlist_has(&names, key))
            return equals[0] == '=' ? equals + 1 : "true";
    }
    return NULL;
}

/* type=TYPE,source=SOURCE,destination=TARGET,... */
static struct quadlet_mount read_mount(const char *value)
{
    _cleanup_(strlist_done) struct strlist fields = {0};
    const char *type, *source;
    bool has_source;

    strlist_add_split(&fields, value, ',');
    type = find_field(&fields, "type") ?: "volume";
    has_source = streq(type, "volume") || streq(type, "bind") || streq(type, "glob");
    source = has_source ? find_field(&fields, "source src") ?: "" : "";
    return (struct quadlet_mount){
        .source = xstrdup(source),
        .target = xstrdup(find_field(&fields, "destination dest dst target") ?: ""),
        .is_writable = has_source && !streq(find_field(&fields, "ro readonly") ?: "", "true") &&
                       !streq(find_field(&fields, "rw") ?: "", "false"),
        .is_volume = streq(type, "volume") && source[0] != '\0' && !is_path(source),
    };
}

struct quadlet_mount quadlet_mount_read(const char *option_name, const char *value)
{
    return streq(option_name, "Mount") ? read_mount(value) : read_volume(value);
}

void quadlet_mount_done(struct quadlet_mount *mount)
{
    free(mount->source);
    free(mount->target);
    free(mount->volume);
}

/* ---- Secret= ---- */

char *quadlet_secret_name_first(const char *value)
{
    _cleanup_(strlist_done) struct strlist fields = {0};
    struct strbuf result = {0};

    strlist_add_split(&fields, value, ',');
    if (!str_has_prefix(value, "source=") && strstr(value, ",source=") == NULL)
        return xstrdup(value);
    strbuf_add(&result, find_field(&fields, "source") ?: "");
    for (size_t i = 0; i < fields.count; i++)
        if (strchr(fields.items[i], '=') != NULL && !str_has_prefix(fields.items[i], "source="))
            strbuf_addf(&result, ",%s", fields.items[i]);
    return strbuf_take(&result);
}

/* ---- PublishPort= ---- */

/* [[ADDRESS:][FIRST[-LAST]]:]CONTAINER-PORT[/PROTOCOL] */
bool quadlet_port_read(const char *value, struct quadlet_port *ret)
{
    const char *end = strrchr(value, ':'), *start, *dash;
    struct quadlet_port port = {
        .udp = str_has_suffix(value, "/udp"),
        .is_loopback = str_has_prefix(value, "127.") || str_has_prefix(value, "[::1]"),
    };

    if (end == NULL || str_has_suffix(value, "/sctp"))
        return false;
    start = memrchr(value, ':', (size_t)(end - value));
    start = start != NULL ? start + 1 : value;
    dash = memchr(start, '-', (size_t)(end - start));
    if (!text_number(start, dash ?: end, PORT_MAX, &port.first) ||
        !text_number(dash != NULL ? dash + 1 : start, end, PORT_MAX, &port.last) || port.first == 0 ||
        port.last < port.first)
        return false;
    *ret = port;
    return true;
}

/* ---- relative paths ---- */

/* Where such a path begins in the value, and its size; NULL: there is none. */
static const char *find_relative(const struct unit_option *option, const char *value, size_t *ret_size)
{
    const char *start = NULL, *ends = "";

    if (!streq(option->section, "Container") && !streq(option->section, "Pod"))
        return NULL;
    if (streq(option->name, "EnvironmentFile") || streq(option->name, "SeccompProfile")) {
        start = streq(value, "unconfined") ? NULL : value;
    } else if (streq(option->name, "Image") &&
               (str_has_prefix(value, "oci-archive:") || str_has_prefix(value, "docker-archive:") ||
                str_has_prefix(value, QUADLET_SENT_DIRECTORY))) {
        start = strchr(value, ':') + 1;
        ends = ":";
    } else if (streq(option->name, "Volume") && value[0] == '.' && strchr(value, ':') != NULL) {
        start = value;
        ends = ":";
    } else if (streq(option->name, "Mount")) {
        for (const char *p = value; p != NULL; p = strchr(p + 1, ',')) {
            const char *field = p + (p[0] == ',');

            if (str_has_prefix(field, "src=.") || str_has_prefix(field, "source=."))
                start = strchr(field, '=') + 1;
            if (p[0] == '\0')
                break;
        }
        ends = ",";
    }
    if (start == NULL || start[0] == '\0' || (start[0] != '.' && is_path(start)))
        return NULL;
    *ret_size = strcspn(start, ends);
    return start;
}

char *quadlet_relative_path(const struct unit_option *option, const char *value)
{
    size_t size;
    const char *start = find_relative(option, value, &size);

    return start != NULL ? xstrndup(start, size) : NULL;
}

char *quadlet_anchor_paths(const struct unit_option *option)
{
    _cleanup_(strlist_done) struct strlist values = {0}, anchored = {0};
    bool changed = false;

    quadlet_split(option, &values);
    for (size_t i = 0; i < values.count; i++) {
        const char *value = values.items[i];
        size_t size;
        const char *start = find_relative(option, value, &size);

        strlist_take(&anchored, start != NULL ? xasprintf("%.*s%%Y/%s", (int)(start - value), value,
                                                          start + (str_has_prefix(start, "./") ? 2 : 0))
                                              : xstrdup(value));
        changed = changed || start != NULL;
    }
    return changed ? quadlet_join(option, &anchored) : NULL;
}

/* ---- images ---- */

bool quadlet_digest_is_valid(const char *text)
{
    return str_has_prefix(text, "sha256:") && file_hash_is_valid(text + strlen("sha256:"));
}

char *quadlet_repository(const char *image)
{
    const char *start = image + (str_has_prefix(image, "docker://") ? strlen("docker://") : 0),
               *end = strchrnul(start, '@'), *last = memrchr(start, '/', (size_t)(end - start)) ?: start;

    return xstrndup(start, (size_t)(last - start) + strcspn(last, ":@"));
}
