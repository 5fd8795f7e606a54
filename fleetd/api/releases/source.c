/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/api/releases/source.h"

#include <errno.h>

#include "fleetd/http/json.h"
#include "raftstore/registry/releases/releases.h"

int api_source_read(const json_t *body, Fleet__ReleaseNote *ret, struct err *err)
{
    const json_t *source = http_json_get(body, "source");
    const char *id, *login, *commit;
    bool dirty;
    const struct http_json_member members[] = {
        {"id", .text = &id, .cut_at = RELEASE_TEXT_MAX},
        {"login", .text = &login, .cut_at = RELEASE_TEXT_MAX},
        {"commit", .text = &commit, .cut_at = RELEASE_TEXT_MAX},
        {"dirty", .flag = &dirty},
    };

    fleet__release_note__init(ret);
    if (source == NULL)
        return 0;
    if (!json_is_object(source))
        return err_set(err, -EINVAL, "\"source\" must be an object");
    if (http_json_read(source, members, ARRAY_SIZE(members), err) < 0)
        return err_prefix(err, -EINVAL, "\"source\"");
    ret->source_id = (char *)id;
    ret->login = (char *)login;
    ret->commit = (char *)commit;
    ret->dirty = dirty;
    return 1;
}

Fleet__ReleaseNote *api_source_for_command(const struct registry *registry, Fleet__ReleaseNote *note)
{
    return registry_level(registry) >= FEATURE_LEVEL_RELEASE_RECORD ? note : NULL;
}
