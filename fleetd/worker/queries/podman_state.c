/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/worker/queries/podman_state.h"

#include <ctype.h>
#include <inttypes.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/times.h"
#include "fleetd/http/json.h"
#include "fleetd/worker/queries/unit_actions.h"

bool podman_name_is_valid(const char *name)
{
    for (const char *c = name; *c != '\0'; c++)
        if (!isalnum((unsigned char)*c) && (c == name || strchr("_.-", *c) == NULL))
            return false;
    return name[0] != '\0';
}

bool script_confirms(struct podman_asker *asker, const char *script, const char *argument)
{
    _cleanup_(strlist_done) struct strlist argv = {0};
    _cleanup_(freep) char *unit = xasprintf("fleetd-ask-podman-%" PRIu64 "-%" PRIu64 "-%u.service",
                                            asker->until_ms, asker->request, asker->count++);
    _cleanup_(http_json_decrefp) json_t *answers = NULL;
    const struct unit_order order = {.units = &unit,
                                     .unit_count = 1,
                                     .command = &argv,
                                     .kind = PROCESS_QUERY,
                                     .until_ms = asker->until_ms,
                                     .cancel_fd = asker->cancel_fd};

    if (now_ms() >= asker->until_ms)
        return false;
    strlist_add(&argv, "/bin/sh");
    strlist_add(&argv, "-c");
    strlist_add(&argv, script);
    strlist_add(&argv, argument);
    return unit_order_run(asker->bus, &order, &answers, NULL) >= 0 &&
           json_object_get(json_object_get(answers, unit), "error") == NULL;
}

static bool is_confirmed(struct podman_asker *asker, const char *script, const char *name)
{
    return podman_name_is_valid(name) && script_confirms(asker, script, name);
}

/* "exists" ends with 1 for no, and with 125 for an error. A host may also have no Podman at all. */
#define LACKS(kind) "command -v podman >/dev/null || exit 0; podman " kind " exists \"$0\"; test $? = 1"

bool podman_lacks_volume(struct podman_asker *asker, const char *name)
{
    return is_confirmed(asker, LACKS("volume"), name);
}

bool podman_lacks_secret(struct podman_asker *asker, const char *name)
{
    return is_confirmed(asker, LACKS("secret"), name);
}

bool podman_volume_is_empty(struct podman_asker *asker, const char *name)
{
    return is_confirmed(asker,
                        "path=$(podman volume inspect --format '{{.Mountpoint}}' \"$0\") && "
                        "files=$(ls -A \"$path\") && test -z \"$files\"",
                        name);
}
