/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/compose/cluster.h"

#include "base/alloc.h"
#include "fleetctl/files/stored.h"
#include "fleetctl/quadlet/pull.h"
#include "units/prepare/rules.h"

static int get(struct ctl *ctl, const char *path, const char *key, json_t **ret, struct err *err)
{
    if (key != NULL)
        return ctl_read_all(ctl, path, key, true, ret, err);
    return ctl_read(ctl, path, ret, err);
}

static int read_file(struct ctl *ctl, const struct unit_file *unit, const char *name, struct strbuf *ret,
                     struct err *err)
{
    _cleanup_(manifest_done) struct manifest manifest = {0};
    _cleanup_(freep) char *text = unit_file_serialize(unit, NULL);
    const struct manifest_entry *entry;
    int r;

    if (strstr(text, name) == NULL) /* A unit names each of its files, so this saves a request. */
        return 0;
    r = stored_manifest_read(ctl, text, &manifest, err);
    if (r < 0)
        return r;
    entry = manifest_find(&manifest, name);
    if (entry == NULL || !manifest_entry_is_small(entry))
        return 0;
    r = stored_file_read(ctl, entry->hash, ret, err);
    return r < 0 && ctl_api_status(ctl->api) == 403 ? -EACCES : r;
}

/* The caller owns it. */
static char *credential_path(const char *name)
{
    _cleanup_(freep) char *escaped = ctl_api_escape(name);

    return xasprintf("credentials/%s", escaped);
}

int compose_cluster_put_credential(struct ctl *ctl, const char *name, const json_t *body, struct err *err)
{
    _cleanup_(freep) char *path = credential_path(name);
    int r = ctl_api_check_private(ctl->api, err);

    if (r == 0)
        r = ctl_api_call(ctl->api, "PUT", path, body, 0, NULL, err);
    return r < 0 ? err_prefix(err, r, "credential %s", name) : 0;
}

static json_t *new_trial(const char *value)
{
    return json_pack("{s:s, s:b}", "trialValue", value, "onlyNew", true);
}

void compose_cluster_expect_value(struct ctl *ctl, const char *credential, const char *value)
{
    _cleanup_(freep) char *path = credential_path(credential);
    _cleanup_(json_decrefp) json_t *body = new_trial(value);

    if (body != NULL && ctl_api_reads_ahead(ctl->api) &&
        ctl_api_check_private(ctl->api, &(struct err){0}) == 0)
        ctl_api_expect(ctl->api, "PUT", path, body);
}

static int has_value(struct ctl *ctl, const char *credential, const char *value, struct err *err)
{
    _cleanup_(json_decrefp) json_t *body = new_trial(value);
    struct err why = {0};
    const int r = compose_cluster_put_credential(ctl, credential, body, &why);

    if (r == -EEXIST)
        return 0;
    return r < 0 ? err_set(err, r, "%s", why.text) : 1;
}

static int pull(struct ctl *ctl, const char *image, json_t **ret, struct err *err)
{
    _cleanup_(json_decrefp) json_t *body = json_pack("{s:s}", "image", image);

    return pull_resolve(ctl, body, image, PREPARE_TIMEOUT_DEFAULT_MS, ret, err);
}

const struct compose_cluster compose_cluster_api = {
    .get = get, .read_file = read_file, .has_value = has_value, .pull = pull};
