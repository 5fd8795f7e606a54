/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/api/older_leader.h"

#include <errno.h>

#include "base/cleanup.h"
#include "fleetd/api/routes.h"
#include "fleetd/api/units/rules.h"
#include "fleetd/http/json.h"
#include "units/name.h"

/* Asks level_of_command() about the change that a leader of this version would propose. */
static int check_change(Fleet__UnitChange *change, unsigned level, struct err *err)
{
    Fleet__ChangeUnits body = FLEET__CHANGE_UNITS__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;
    _cleanup_(freep) char *refusal = NULL;

    body.changes = &change;
    body.n_changes = 1;
    command.body_case = FLEET__COMMAND__BODY_CHANGE_UNITS;
    command.change_units = &body;
    if (level_of_command(&command) <= level)
        return 0;
    refusal = level_refusal(&command);
    return err_set(err, -EPROTO, "unit %s: %s", change->name, refusal);
}

static int check_unit(const char *name, const json_t *unit, unsigned level, struct err *err)
{
    _cleanup_(unit_file_freep) struct unit_file *file = NULL;
    _cleanup_(requirements_freep) struct requirements *requirements = NULL;
    _cleanup_(api_text_done) struct api_text text = {0};
    const json_t *options = http_json_get(unit, "options");
    Fleet__UnitChange change = FLEET__UNIT_CHANGE__INIT;

    if (name == NULL || unit_name_check_stored(name, NULL) < 0)
        return 0;
    change.name = (char *)name;
    change.roll = json_is_true(http_json_get(unit, "apply"));
    change.scale = json_is_number(http_json_get(unit, "replicas"));
    if (json_array_size(options) > 0 && api_change_read_options(options, &file, NULL) >= 0) {
        api_text_set(&text, file);
        requirements = requirements_new(file, name);
        change.has_text = true;
        change.text = (ProtobufCBinaryData){.len = text.size, .data = (uint8_t *)text.text};
        api_change_describe_options(requirements, &change);
    }
    return check_change(&change, level, err);
}

int older_leader_check(const Fleet__ApiRequest *request, unsigned level, struct err *err)
{
    _cleanup_(http_json_decrefp) json_t *body = NULL;
    const char *name = NULL;
    unsigned status;
    const struct api_method *method = api_route(request->path, request->method, &name, &status, NULL);
    const json_t *units;
    int r = 0;

    if (level >= FEATURE_LEVEL || method == NULL ||
        (method->begin != api_unit_put && method->begin != api_units_post) ||
        http_json_parse_object(request->body.data, request->body.len, &body, NULL) < 0)
        return 0;
    if (method->begin == api_unit_put) {
        json_object_del(body, "replicas"); /* A client may send back what it has read. */
        return check_unit(name, body, level, err);
    }
    units = http_json_get(body, "units");
    for (size_t i = 0; i < json_array_size(units) && r == 0; i++) {
        const json_t *unit = json_array_get(units, i);

        if (json_is_object(unit))
            r = check_unit(json_string_value(http_json_get(unit, "name")), unit, level, err);
    }
    return r;
}

bool older_leader_lacks_route(const Fleet__ApiReply *reply)
{
    _cleanup_(http_json_decrefp) json_t *body = NULL;

    if (reply->status != 404 || http_json_parse_object(reply->body.data, reply->body.len, &body, NULL) < 0)
        return false;
    return json_string_length(json_object_get(json_object_get(body, "error"), "message")) == 0;
}
