/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/builds/recipe.h"

#include <fnmatch.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/directory.h"
#include "fleetctl/convert/passwords.h"

/* These variables control the builder, or the programs that it starts. */
#define BUILDER_VARIABLES                                                                              \
    "@(PATH|HOME|USER|SHELL|ENV|TMPDIR|GO*|LD_*|GCONV_*|BASH*|XDG_*|DBUS_*|SSH_*|SSL_*|GIT_*|DOCKER*|" \
    "BUILDX_*|BUILDKIT_*|BUILDAH_*|PODMAN_*|CONTAINER*|STORAGE_*|REGISTRY_AUTH_FILE|*_PROXY|*_proxy)"
/* Except these, which are more than password_is_name() knows: a wrong guess does no harm here. */
#define SECRET_VARIABLES "*@(TOKEN*|PASSW*|_PAT|_AUTH|_AUTH_CONFIG|SECRET*|KEY*|CREDENTIAL*)"

void recipe_done(void *data)
{
    struct recipe *recipe = data;

    free(recipe->name);
    free(recipe->path);
    free(recipe->context);
    free(recipe->file);
    free(recipe->text);
    free(recipe->platform);
    free(recipe->podman_key);
    free(recipe->unset_secret);
    strlist_done(&recipe->secret_files);
    strlist_done(&recipe->options);
    strlist_done(&recipe->environment);
    *recipe = (struct recipe){0};
}

bool recipe_is_url(const char *context)
{
    return strstr(context, "://") != NULL || str_has_prefix(context, "git@");
}

/* Whether the text has a URL with a password or a token. */
static bool has_login(const char *text)
{
    for (const char *at = text; (at = strstr(at, "://")) != NULL; at++) {
        const char *host = at + strlen("://");
        const bool is_ssh = at - text >= 3 && str_has_prefix(at - 3, "ssh");

        if (!is_ssh && host[strcspn(host, "/@")] == '@')
            return true;
    }
    return false;
}

int recipe_add_argument(struct recipe *recipe, const char *name, const char *value, struct err *err)
{
    const char *own = getenv(name);
    const bool controls = fnmatch(BUILDER_VARIABLES, name, FNM_EXTMATCH) == 0 &&
                          ((!password_is_name(name) && fnmatch(SECRET_VARIABLES, name, FNM_EXTMATCH) != 0) ||
                           str_has_prefix(name, "GIT_CONFIG"));

    if (name[0] == '\0' || strchr(name, '=') != NULL)
        return err_set(err, -EINVAL, "a build argument has no valid name");
    if (!controls || (own != NULL && streq(own, value))) {
        strlist_take(&recipe->options, xasprintf("--build-arg=%s", name));
        strlist_take(&recipe->environment, xasprintf("%s=%s", name, value));
        return 0;
    }
    if (has_login(value))
        return err_set(err, -EINVAL,
                       "the build argument %s has a password, which the list of processes would show: export "
                       "the variable with this value, or use a build secret",
                       name);
    strlist_take(&recipe->options, xasprintf("--build-arg=%s=%s", name, value));
    return 0;
}

/* Docker and Podman prefer different names, and both must build the same file. */
static char *find_file(const struct recipe *recipe)
{
    const char *const names[] = {recipe->path != NULL ? "Containerfile" : "Dockerfile", "Dockerfile",
                                 "dockerfile", "Containerfile"};

    for (size_t i = 0; i < ARRAY_SIZE(names); i++) {
        _cleanup_(freep) char *path = xasprintf("%s/%s", recipe->context, names[i]);

        if (access(path, F_OK) == 0)
            return TAKE_PTR(path);
    }
    return xasprintf("%s/%s", recipe->context, names[0]);
}

int recipe_complete(struct recipe *recipe, struct err *err)
{
    _cleanup_(closedirp) DIR *dir = NULL;
    bool shows_login = has_login(recipe->context) || has_login(recipe->file ?: "");

    for (size_t i = 0; i < recipe->options.count; i++)
        shows_login |= has_login(recipe->options.items[i]);
    if (shows_login)
        return err_set(err, -EINVAL,
                       "a URL has a login, which the list of processes would show: use ssh, or a local copy");
    if (recipe_is_url(recipe->context))
        return 0;
    dir = opendir(recipe->context);
    if (dir == NULL)
        return err_set(err, -EINVAL, "cannot read the context %s: %m", recipe->context);
    if (recipe->text != NULL)
        return 0;
    if (recipe->file == NULL)
        recipe->file = find_file(recipe);
    return recipe_is_url(recipe->file) || access(recipe->file, R_OK) == 0
               ? 0
               : err_set(err, -EINVAL, "cannot read %s: %m", recipe->file);
}
