/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "units/quadlet/flag_words.h"

#include "base/alloc.h"
#include "base/cleanup.h"

/* The flags that take no value (podman-run(1), podman-pod-create(1)). */
#define SWITCH_LETTERS "diPqt"
#define SWITCHES                                                                                           \
    " detach disable-content-trust env-host http-proxy infra init interactive no-healthcheck no-hostname " \
    "no-hosts oom-kill-disable passwd privileged publish-all quiet read-only read-only-tmpfs replace rm "  \
    "rmi rootfs share-parent sig-proxy syslog tls-verify transient-store tty unsetenv-all "

static const char *long_name(const char *name)
{
    static const char *const aliases[][2] = {
        {"m", "memory"}, {"n", "name"}, {"net", "network"}, {"p", "publish"}, {"v", "volume"}};

    for (size_t i = 0; i < ARRAY_SIZE(aliases); i++)
        if (streq(aliases[i][0], name))
            return aliases[i][1];
    return name;
}

bool quadlet_read_flag(const char *word, const char *next, struct strlist *ret)
{
    const bool is_long = word[1] == '-';
    const char *start = word + 1 + (is_long ? 1 : strspn(word + 1, SWITCH_LETTERS));
    const char *rest = is_long ? strchrnul(start, '=') : start + (start[0] != '\0');
    _cleanup_(freep) char *name = xstrndup(start, (size_t)(rest - start)), *key = xasprintf(" %s ", name);
    /* A newer Podman has further switches. */
    const bool takes_next = rest[0] == '\0' && strstr(SWITCHES, key) == NULL && !str_has_prefix(next, "--");
    const char *own = rest[0] != '\0' ? rest + (rest[0] == '=') : "true";

    if (name[0] == '\0')
        return false;
    strlist_take(ret, xasprintf("%s=%s", long_name(name), takes_next ? next : own));
    return takes_next;
}

void quadlet_read_flags(const struct strlist *words, size_t first, struct strlist *ret)
{
    for (size_t i = first; i < words->count && !streq(words->items[i], "--"); i++) {
        const char *word = words->items[i];

        if (word[0] == '-')
            i += quadlet_read_flag(word, i + 1 < words->count ? words->items[i + 1] : "", ret);
        else if (word[0] != '$' || word[1] == '{')
            return;
    }
}

bool quadlet_run_flags(const struct strlist *words, struct strlist *ret)
{
    for (size_t i = 1; i < words->count; i++)
        if (streq(words->items[i], "run")) {
            quadlet_read_flags(words, i + 1, ret);
            return true;
        }
    return false;
}

static const char *value_of(const char *flag, const char *name)
{
    return str_has_prefix(flag, name) && flag[strlen(name)] == '=' ? flag + strlen(name) + 1 : NULL;
}

void quadlet_flag_values(const struct strlist *flags, const char *name, struct strlist *ret)
{
    for (size_t i = 0; i < flags->count; i++)
        if (value_of(flags->items[i], name) != NULL)
            strlist_add(ret, value_of(flags->items[i], name));
}

const char *quadlet_flag_last(const struct strlist *flags, const char *name)
{
    const char *value = NULL;

    for (size_t i = 0; i < flags->count; i++)
        value = value_of(flags->items[i], name) ?: value;
    return value;
}
