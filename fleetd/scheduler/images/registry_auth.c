/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/images/registry_auth.h"

#include <jansson.h>

#include "base/alloc.h"
#include "raftstore/registry/credentials.h"

#define DOCKER_HUB "docker.io"
#define VARYING    "%$" /* These begin a specifier and a variable. */

/* Replaces the other names of Docker Hub. The caller owns the result. */
static char *with_plain_host(const char *name)
{
    static const char *const aliases[] = {"index." DOCKER_HUB, "registry-1." DOCKER_HUB};
    _cleanup_(freep) char *host = xstrndup(name, strcspn(name, "/"));

    return xasprintf("%s%s", STR_INDEX(aliases, host) >= 0 ? DOCKER_HUB : host, name + strlen(host));
}

/* "docker.io/library/nginx" for "nginx:1". The caller owns it. */
static char *full_repository(const char *image)
{
    _cleanup_(freep) char *name = quadlet_repository(image), *first = xstrndup(name, strcspn(name, "/"));
    const bool has_path = !streq(first, name);

    if (strpbrk(first, VARYING) != NULL ||
        (has_path && (strpbrk(first, ".:") != NULL || streq(first, "localhost"))))
        return with_plain_host(name);
    return xasprintf(DOCKER_HUB "/%s%s", has_path ? "" : "library/", name);
}

/* The registry or namespace of an entry. Of a URL, as Docker writes it, only the host counts. */
static char *scope_of(const char *key)
{
    const char *scheme = strstr(key, "://");
    _cleanup_(freep) char *name =
        scheme != NULL ? xstrndup(scheme + 3, strcspn(scheme + 3, "/")) : xstrdup(key);

    return with_plain_host(name);
}

/* The most specific entry that covers the repository. If a part of the name is known only on the machine,
 * also the entries that this part may lead to. */
static json_t *select_entries(json_t *entries, const char *repository)
{
    const size_t known = strcspn(repository, VARYING);
    json_t *selected = json_object(), *entry;
    const char *key, *best = NULL;
    size_t best_rank = 0;

    json_object_foreach (entries, key, entry) {
        _cleanup_(freep) char *scope = scope_of(key);
        const size_t size = strlen(scope), rank = 2 * size + streq(scope, key);

        if (repository[known] != '\0' && strncmp(scope, repository, known) == 0) {
            json_object_set(selected, key, entry);
        } else if (str_has_prefix(repository, scope) &&
                   (repository[size] == '/' || repository[size] == '\0') && rank > best_rank) {
            best = key;
            best_rank = rank;
        }
    }
    if (best != NULL)
        json_object_set(selected, best, json_object_get(entries, best));
    return selected;
}

char *registry_auth_select(const void *value, size_t size, const char *image)
{
    static const char *const sections[] = {"auths", "credHelpers"};
    _cleanup_(freep) char *repository = full_repository(image);
    json_t *all = json_loadb(value, size, 0, NULL), *part = json_object();
    char *text;

    for (size_t i = 0; i < ARRAY_SIZE(sections); i++) {
        json_t *selected = select_entries(json_object_get(all, sections[i]), repository);

        if (json_object_size(selected) > 0)
            json_object_set(part, sections[i], selected);
        json_decref(selected);
    }
    text = json_object_size(part) > 0 ? json_dumps(part, JSON_COMPACT) : NULL;
    json_decref(part);
    json_decref(all);
    return text;
}

char *registry_auth_for(const struct registry *registry, const char *machine_id, const char *image)
{
    const struct registry_credential *credential = registry_credential(registry, QUADLET_REGISTRY_AUTH);

    if (!registry_credential_is_set(credential) ||
        registry_credential_withholder(registry, credential, machine_id) != NULL)
        return NULL;
    return registry_auth_select(credential->value, credential->size, image);
}
