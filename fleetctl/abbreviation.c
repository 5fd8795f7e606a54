/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/abbreviation.h"

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/str.h"

enum era {
    ERA_EXACT = 1,
    ERA_FIRST_FLEET,
    ERA_UNLISTED,
    ERA_2_11,
    ERA_2_12,
    ERA_3_1,
    ERA_3_2,
    ERA_3_3,
    ERA_COUNT
};

/* Each name is between spaces. The first fleet also had "destroy", but an abbreviation that could mean
 * something else destroys nothing. */
static const char *const names[ERA_COUNT] = {
    [ERA_FIRST_FLEET] = " cat fd-forward help journal list-machines list-unit-files list-units load restart"
                        " ssh start status stop submit unload verify version ",
    [ERA_2_11] = " apply check-host clean dashboard diff events history is-system-running kill"
                 " list-credentials list-reboots list-rollouts list-runs list-services list-timers move"
                 " pause plan rebalance reload remove-credential reset-failed resolve resume rollback run"
                 " scale set-credential show top try-restart --copied --fatal-warnings --listen --only-on"
                 " --required --revision --user --what --with-credentials --working-directory ",
    [ERA_2_12] = " convert list-applications port-forward --as --interactive --new --tty --with-state ",
    [ERA_3_1] =
        " add import list-data list-mirrors list-notices notify release --allow-setuid --apply --clear "
        "--compose --env --like --mirror --publish --purge --severity --tag ",
    [ERA_3_2] =
        " restore setup --allow-empty --before --cluster --database --from --from-cluster --install --into "
        "--lost --network --no-build --now --package --prepare --replace-machine --snapshot --undo "
        "--regenerate "
        "--update-credentials ",
    [ERA_3_3] = " list-backups list-releases --entrypoint --hostnames --release --resolved ",
};

static enum era era_of(const char *name)
{
    _cleanup_(freep) char *word = xasprintf(" %s ", name);

    for (enum era era = ERA_FIRST_FLEET; era < ERA_COUNT; era++)
        if (names[era] != NULL && strstr(names[era], word) != NULL)
            return era;
    return ERA_UNLISTED;
}

bool abbreviation_is_of_first_fleet(const char *verb)
{
    return era_of(verb) == ERA_FIRST_FLEET || streq(verb, "destroy");
}

void abbreviation_offer(struct abbreviation *abbreviation, const char *name, const void *meaning)
{
    enum era era;

    if (!str_has_prefix(name, abbreviation->prefix))
        return;
    era = streq(name, abbreviation->prefix) ? ERA_EXACT : era_of(name);
    if (abbreviation->era == 0 || era < abbreviation->era) {
        abbreviation->era = era;
        abbreviation->meant = meaning;
    } else if (era == abbreviation->era && meaning != abbreviation->meant) {
        abbreviation->meant = NULL;
    }
}
