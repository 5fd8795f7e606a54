/* SPDX-License-Identifier: Apache-2.0 */
/* PATCH /machines: changes machines' metadata (tests/COMPATIBILITY.md §4.6). All operations are checked
 * before the first is carried out; they become one command. PUT /claims/KEY is one such operation, from a
 * unit with MayClaim=. */
#include <config.h>

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/api/monitoring/notices.h"
#include "fleetd/api/routes.h"
#include "fleetd/http/json.h"
#include "protocol/limits.h"
#include "raftstore/registry/machine_names.h"

struct patch {
    json_t *body;
    Fleet__MetadataChange *changes; /* Owns its strings. */
    size_t count;
};

static void patch_done(struct patch *patch)
{
    for (size_t i = 0; i < patch->count; i++) {
        free(patch->changes[i].machine_id);
        free(patch->changes[i].key);
        free(patch->changes[i].value);
    }
    free(patch->changes);
    json_decref(patch->body);
}

/* ---- one operation ---- */

/* ^/([^/]+)/metadata/([A-Za-z0-9_.-]+)$ */
static int read_path(const char *path, Fleet__MetadataChange *change, struct err *err)
{
    static const char middle[] = "/metadata/",
                      allowed[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789_.-";
    size_t id_size = path[0] == '/' ? strcspn(path + 1, "/") : 0;
    const char *id = path + 1, *rest = id + id_size, *key = rest + sizeof middle - 1;

    if (id_size == 0 || !str_has_prefix(rest, middle) || key[0] == '\0' || key[strspn(key, allowed)] != '\0')
        return err_set(err, -EINVAL, "machine metadata path invalid");
    if (id_size >= MACHINE_ID_SIZE)
        return err_set(err, -EINVAL, "a machine id has at most %d characters", MACHINE_ID_SIZE - 1);
    if (strlen(key) > LABEL_MAX)
        return err_set(err, -E2BIG, "the metadata key is %zu bytes, the limit is %u", strlen(key), LABEL_MAX);
    change->machine_id = xstrndup(id, id_size);
    change->key = xstrdup(key);
    return 0;
}

/* Reads the value: a string, as documented, or {"value": string}, as the first fleet's code wanted it. */
static int read_value(const json_t *operation, const char **ret, struct err *err)
{
    const json_t *value = http_json_get(operation, "value");

    if (json_is_object(value))
        return http_json_get_string(value, "value", ret, err);
    return http_json_get_string(operation, "value", ret, err);
}

static int check_operation(const char *op, const char *path, const char *value, Fleet__MetadataChange *change,
                           struct err *err)
{
    int r;

    change->remove = streq(op, "remove");
    if (!change->remove && !streq(op, "add") && !streq(op, "replace"))
        return err_set(err, -EINVAL, "invalid op: expect add, remove, or replace");
    r = read_path(path, change, err);
    if (r < 0)
        return r;
    if (change->remove)
        value = "";
    else if (value[0] == '\0')
        return err_set(err, -EINVAL, "invalid value: add and replace require a value");
    if (strlen(value) > LABEL_MAX)
        return err_set(err, -E2BIG, "the metadata value is %zu bytes, the limit is %u", strlen(value),
                       LABEL_MAX);
    change->value = xstrdup(value);
    return 0;
}

/* Reads one operation. Wrong types in any operation are reported before wrong words, because the first
 * fleet decoded the whole body first. */
static int read_operation(const json_t *operation, const char **op, const char **path, const char **value,
                          struct err *err)
{
    int r;

    *op = *path = *value = "";
    if (json_is_null(operation))
        return 0;
    if (!json_is_object(operation))
        return err_set(err, -EINVAL, "an operation must be an object");
    r = http_json_get_string(operation, "op", op, err);
    if (r >= 0)
        r = http_json_get_string(operation, "path", path, err);
    if (r >= 0)
        r = read_value(operation, value, err);
    return r;
}

/* ---- all of them ---- */

static int patch_decode(struct patch *patch, const Fleet__ApiRequest *message, struct err *err)
{
    const char *op, *path, *value;
    int r = http_json_parse(message->body.data, message->body.len, &patch->body, err);

    if (r < 0)
        return r;
    if (!json_is_array(patch->body) && !json_is_null(patch->body))
        return err_set(err, -EINVAL, "a JSON array of operations is expected");
    if (json_array_size(patch->body) > CHANGES_PER_COMMAND_MAX)
        return err_set(err, -E2BIG, "%zu operations are given, the limit for one request is %u",
                       json_array_size(patch->body), CHANGES_PER_COMMAND_MAX);
    for (size_t i = 0; i < json_array_size(patch->body); i++) {
        r = read_operation(json_array_get(patch->body, i), &op, &path, &value, err);
        if (r < 0)
            return err_prefix(err, r, "operation %zu", i + 1);
    }
    return 0;
}

static int patch_check(struct patch *patch, struct err *err)
{
    const char *op, *path, *value;

    patch->changes = xcalloc(json_array_size(patch->body), sizeof *patch->changes);
    for (size_t i = 0; i < json_array_size(patch->body); i++) {
        Fleet__MetadataChange *change = &patch->changes[patch->count++];
        int r;

        fleet__metadata_change__init(change);
        change->machine_id = change->key = change->value = NULL;
        r = read_operation(json_array_get(patch->body, i), &op, &path, &value, err);
        if (r >= 0)
            r = check_operation(op, path, value, change, err);
        if (r < 0)
            return r;
    }
    return 0;
}

static bool has_changed_key(const struct registry_machine *machine, const char *key)
{
    for (size_t i = 0; machine != NULL && i < machine->override_label_count; i++)
        if (streq(machine->override_labels[i].key, key))
            return true;
    return false;
}

/* Checks that the registry has room for new keys and machines. A client may name any machine, so their
 * number needs a limit. */
static int patch_check_room(const struct patch *patch, const struct registry *registry, struct err *err)
{
    struct strlist added = {0}; /* "MACHINE KEY", sorted, so that the keys of a machine are together. */
    size_t keys = 0, machines = registry_machine_count(registry);
    int r = 0;

    for (size_t i = 0; i < patch->count; i++)
        if (!has_changed_key(registry_machine(registry, patch->changes[i].machine_id), patch->changes[i].key))
            strlist_take(&added, xasprintf("%s/%s", patch->changes[i].machine_id, patch->changes[i].key));
    strlist_sort(&added);
    for (size_t i = 0; r == 0 && i < added.count; i++) {
        size_t id_size = strcspn(added.items[i], "/") + 1;
        _cleanup_(freep) char *id = xstrndup(added.items[i], id_size - 1);
        const struct registry_machine *machine = registry_machine(registry, id);

        if (i > 0 && streq(added.items[i - 1], added.items[i]))
            continue;
        if (i == 0 || strncmp(added.items[i - 1], added.items[i], id_size) != 0) {
            keys = machine != NULL ? machine->override_label_count : 0;
            machines += machine == NULL;
        }
        if (++keys > LABELS_PER_MACHINE_MAX)
            r = err_set(err, -ENOSPC, "machine %s would have more than %u metadata keys", id,
                        LABELS_PER_MACHINE_MAX);
        else if (machines > MACHINES_MAX)
            r = err_set(err, -ENOSPC, "more than %u machines would have metadata", MACHINES_MAX);
    }
    strlist_done(&added);
    return r;
}

static int answer_done(struct api_request *request, struct err *err)
{
    return api_answer(request, 204, CONTENT_TYPE_JSON, "", 0);
}

static int patch_propose(struct patch *patch, struct api_request *request)
{
    _cleanup_(freep) Fleet__MetadataChange **list = xcalloc(patch->count, sizeof *list);
    Fleet__ChangeMetadata body = FLEET__CHANGE_METADATA__INIT;

    for (size_t i = 0; i < patch->count; i++)
        list[i] = &patch->changes[i];
    body.n_changes = patch->count;
    body.changes = list;
    return api_propose(request, &body.base, answer_done);
}

int api_machines_patch(struct api_request *request, const Fleet__ApiRequest *message, struct err *err)
{
    _cleanup_(patch_done) struct patch patch = {0};
    int r = patch_decode(&patch, message, err);

    if (r >= 0)
        r = patch_check(&patch, err);
    if (r >= 0 && api_earlier(request) != NULL)
        return api_answer_earlier(request, answer_done);
    if (r >= 0)
        r = patch_check_room(&patch, api_registry(request), err);
    if (r < 0)
        return r;
    if (patch.count == 0)
        return answer_done(request, err);
    return patch_propose(&patch, request);
}

/* ---- claims ---- */

/* What a host's own configuration says does not count, because no check precedes it. */
static bool holds(const struct registry_machine *machine, const char *key, const char *value)
{
    for (size_t i = 0; machine != NULL && i < machine->override_label_count; i++)
        if (streq(machine->override_labels[i].key, key))
            return streq(machine->override_labels[i].value ?: "", value);
    return false;
}

static int check_unclaimed(const struct registry *registry, const char *key, const char *value,
                           struct err *err)
{
    size_t count;
    const struct registry_machine *const *machines = registry_machines(registry, &count);

    for (size_t i = 0; i < count; i++)
        if (holds(machines[i], key, value))
            return err_set(err, -EEXIST, "machine %s has this value of %s: choose another one",
                           registry_machine_name(registry, machines[i]->id), key);
    return 0;
}

int api_claim_put(struct api_request *request, const Fleet__ApiRequest *message, struct err *err)
{
    const struct registry *registry = api_registry(request);
    _cleanup_(patch_done) struct patch patch = {0};
    _cleanup_(freep) char *path = NULL;
    const char *value;
    const struct http_json_member members[] = {{"value", .text = &value}};
    int r = api_read_body(message, members, ARRAY_SIZE(members), &patch.body, err);

    if (r < 0)
        return r;
    if (request->caller.unit[0] == '\0' || request->via == NULL)
        return err_set(err, -EINVAL, "only a unit can make a claim; use PATCH /machines");
    if (api_earlier(request) != NULL)
        return api_answer_earlier(request, answer_done);
    path = xasprintf("/%s/metadata/%s", request->via, request->name);
    patch.changes = NEW0(Fleet__MetadataChange);
    patch.count = 1;
    fleet__metadata_change__init(patch.changes);
    patch.changes->machine_id = patch.changes->key = patch.changes->value = NULL;
    r = check_operation("add", path, value, patch.changes, err);
    if (r < 0)
        return r;
    if (holds(registry_machine(registry, request->via), request->name, value))
        return answer_done(request, err);
    r = check_unclaimed(registry, request->name, value, err) ?: patch_check_room(&patch, registry, err) ?: api_take_unit_change(request, true, err);
    return r < 0 ? r : patch_propose(&patch, request);
}
