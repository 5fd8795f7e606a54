/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "tests/unit/support/api-description.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/str.h"
#include "fleetd/api/openapi.h"

#define OLD_PREFIX "/v1-alpha/"

json_t *description_get(void)
{
    static json_t *description;

    if (description == NULL)
        description = json_loads(api_openapi_text(), JSON_REJECT_DUPLICATES, NULL);
    assert(description != NULL);
    return description;
}

json_t *description_resolve(json_t *json)
{
    const char *pointer = json_string_value(json_object_get(json, "$ref"));
    char kind[32], name[64];

    if (pointer == NULL)
        return json;
    if (sscanf(pointer, "#/components/%31[^/]/%63s", kind, name) != 2)
        return NULL;
    return json_object_get(json_object_get(json_object_get(description_get(), "components"), kind), name);
}

/* A parameter can only be the last element of 'pattern'. */
static bool path_matches(const char *pattern, const char *path)
{
    const size_t fixed = strcspn(pattern, "{");

    if (pattern[fixed] == '\0')
        return streq(pattern, path);
    return strncmp(pattern, path, fixed) == 0 && path[fixed] != '\0' && strchr(path + fixed, '/') == NULL;
}

json_t *description_operation(const char *method, const char *path)
{
    _cleanup_(freep) char *current = str_has_prefix(path, OLD_PREFIX)
                                         ? xasprintf("/fleet/v1/%s", path + strlen(OLD_PREFIX))
                                         : xstrdup(path);
    const char *pattern, *name;
    json_t *methods, *operation;

    json_object_foreach (json_object_get(description_get(), "paths"), pattern, methods)
        if (path_matches(pattern, current))
            json_object_foreach (methods, name, operation)
                if (strcasecmp(name, method) == 0)
                    return operation;
    return NULL;
}

static const char *type_of(const json_t *value)
{
    static const char *const names[] = {
        [JSON_OBJECT] = "object",   [JSON_ARRAY] = "array", [JSON_STRING] = "string",
        [JSON_INTEGER] = "integer", [JSON_REAL] = "number", [JSON_TRUE] = "boolean",
        [JSON_FALSE] = "boolean",   [JSON_NULL] = "null"};

    return names[json_typeof(value)];
}

/* 'allowed' is a string or an array of them. */
static bool is_among(const char *text, const json_t *allowed)
{
    if (json_is_string(allowed))
        return streq(text, json_string_value(allowed));
    for (size_t i = 0; i < json_array_size(allowed); i++)
        if (streq(text, json_string_value(json_array_get(allowed, i))))
            return true;
    return false;
}

static int check_value(json_t *schema, json_t *value, struct err *err);

static int check_members(json_t *schema, json_t *object, struct err *err)
{
    const char *name;
    json_t *member;
    size_t i;

    json_array_foreach (json_object_get(schema, "required"), i, member)
        if (json_object_get(object, json_string_value(member)) == NULL)
            return err_set(err, -EINVAL, "%s is missing", json_string_value(member));
    json_object_foreach (object, name, member) {
        json_t *described = json_object_get(json_object_get(schema, "properties"), name);

        if (described == NULL)
            described = json_object_get(schema, "additionalProperties");
        if (described == NULL)
            return err_set(err, -EINVAL, "%s is not described", name);
        if (check_value(described, member, err) < 0)
            return err_prefix(err, -EINVAL, "%s", name);
    }
    return 0;
}

static int check_value(json_t *schema, json_t *value, struct err *err)
{
    json_t *types, *words, *item;
    size_t i;

    schema = description_resolve(schema);
    if (json_is_true(schema))
        return 0;
    if (json_object_get(schema, "anyOf") != NULL) {
        json_array_foreach (json_object_get(schema, "anyOf"), i, item)
            if (check_value(item, value, NULL) == 0)
                return 0;
        return err_set(err, -EINVAL, "no schema of anyOf matches");
    }
    types = json_object_get(schema, "type");
    if (!is_among(type_of(value), types) && !(json_is_integer(value) && is_among("number", types)))
        return err_set(err, -EINVAL, "its type is %s", type_of(value));
    words = json_object_get(schema, "enum");
    if (words != NULL && json_is_string(value) && !is_among(json_string_value(value), words))
        return err_set(err, -EINVAL, "\"%s\" is not in the enum", json_string_value(value));
    json_array_foreach (value, i, item)
        if (json_object_get(schema, "items") != NULL &&
            check_value(json_object_get(schema, "items"), item, err) < 0)
            return err_prefix(err, -EINVAL, "item %zu", i);
    return json_is_object(value) ? check_members(schema, value, err) : 0;
}

/* Checks the body, or its first line if that is JSON. */
static int check_body(json_t *media, bool is_json, const struct api_answer *answer, struct err *err)
{
    json_t *schema = json_object_get(media, is_json ? "schema" : "x-first-line"), *body;
    int r;

    if (schema == NULL)
        return 0;
    body =
        json_loadb(answer->body, answer->size, JSON_ALLOW_NUL | (is_json ? 0 : JSON_DISABLE_EOF_CHECK), NULL);
    if (body == NULL)
        return err_set(err, -EINVAL, "the body is no JSON");
    r = check_value(schema, body, err);
    json_decref(body);
    return r;
}

int description_check(json_t *operation, const struct api_answer *answer, struct err *err)
{
    _cleanup_(freep) char *status = xasprintf("%u", answer->status);
    json_t *responses = json_object_get(operation, "responses"), *response, *content, *media;
    const char *type;

    response = json_object_get(responses, status);
    if (response == NULL && answer->status >= 400)
        response = json_object_get(responses, "default");
    if (response == NULL)
        return err_set(err, -EINVAL, "the status is not described");
    content = json_object_get(description_resolve(response), "content");
    if (content == NULL)
        return answer->size == 0 ? 0 : err_set(err, -EINVAL, "a body is not described");
    json_object_foreach (content, type, media)
        if (answer->content_type != NULL && str_has_prefix(answer->content_type, type))
            return check_body(media, streq(type, "application/json"), answer, err);
    return err_set(err, -EINVAL, "the content type is not described");
}
