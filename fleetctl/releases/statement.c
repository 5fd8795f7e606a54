/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/releases/statement.h"

#include <inttypes.h>
#include <pwd.h>
#include <stdlib.h>
#include <sys/random.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/utf8.h"
#include "fleetctl/client/api.h"
#include "fleetctl/releases/commit.h"

#define TEXT_MAX 64u /* Bytes that the cluster keeps. */

/* The account of a CI job or of sudo says nothing, so the person behind it comes first. Gitea and Forgejo
 * have GitHub's variables, and Woodpecker has GitLab's for the commit. */
static const char *const login_variables[] = {
    "GITHUB_ACTOR", "GITLAB_USER_LOGIN", "SUDO_USER", "LOGNAME", "USER", NULL};
static const char *const commit_variables[] = {"GITHUB_SHA", "CI_COMMIT_SHA", "GIT_COMMIT", NULL};

static const char *first_set(const char *const *variables)
{
    for (; *variables != NULL; variables++) {
        const char *value = getenv(*variables);

        if (value != NULL && value[0] != '\0')
            return value;
    }
    return NULL;
}

static const char *find_login(void)
{
    const char *login = first_set(login_variables);
    const struct passwd *user;

    if (login != NULL)
        return login;
    user = getpwuid(getuid());
    return user != NULL ? user->pw_name : NULL;
}

static void state(json_t *statement, const char *key, const char *text)
{
    _cleanup_(freep) char *plain = utf8_plain(text ?: "", TEXT_MAX);

    if (plain[0] != '\0')
        json_object_set_new(statement, key, json_string(plain));
}

/* Without an ID, each request is a release of its own. */
static json_t *begin(void)
{
    json_t *statement = json_object();
    uint64_t id;

    if (getrandom(&id, sizeof id, 0) == (ssize_t)sizeof id)
        json_object_set_new(statement, "id", json_sprintf("%016" PRIx64, id));
    state(statement, "login", find_login());
    return statement;
}

json_t *statement_new(const struct strlist *paths)
{
    _cleanup_(commit_done) struct commit commit = commit_read(paths);
    json_t *statement = begin();

    state(statement, "commit", commit.id ?: first_set(commit_variables));
    if (commit.dirty != TRISTATE_UNSET)
        json_object_set_new(statement, "dirty", json_boolean(commit.dirty == TRISTATE_YES));
    return statement;
}

json_t *statement_new_restoring(const json_t *restored)
{
    json_t *statement = begin(), *dirty = json_object_get(restored, "dirty");

    state(statement, "commit", ctl_api_text(restored, "commit"));
    if (json_is_boolean(dirty))
        json_object_set(statement, "dirty", dirty);
    return statement;
}
