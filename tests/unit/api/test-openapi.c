/* SPDX-License-Identifier: Apache-2.0 */
/* The OpenAPI description and the route table say the same. api-world.c checks the responses of all tests. */
#include <config.h>

#include <string.h>

#include "base/alloc.h"
#include "fleetd/api/openapi.h"
#include "fleetd/api/routes.h"
#include "tests/unit/support/api-description.h"
#include "tests/unit/support/api-world.h"

#define ADVICE "; change docs/api/*.yaml, and run tools/openapi"

/* The contacted host serves these without the route table. */
static const char *const beside_the_table[][2] = {
    {"POST", V1 "/init"},  {"POST", V1 "/join"}, {"POST", V1 "/uploads"},
    {"GET", V1 "/status"}, {"GET", "/metrics"},  {"GET", "/metrics/units"},
    {"GET", "/healthz"},   {"GET", "/readyz"},   {"POST", V1 "/bundle"},
};

static char *path_of(const struct api_route *route)
{
    return xasprintf(V1 "/%s%s", route->resource, route->item ? "/x" : "");
}

static bool has_parameter(json_t *operation, const char *name)
{
    json_t *parameter;
    size_t i;

    json_array_foreach (json_object_get(operation, "parameters"), i, parameter)
        if (streq(json_string_value(json_object_get(description_resolve(parameter), "name")), name))
            return true;
    return false;
}

static json_t *operation_with_its_roles(const char *method, const char *path)
{
    const struct access_caller viewer = {.role = PKI_ROLE_VIEWER}, scheduler = {.role = PKI_ROLE_SCHEDULER},
                               releaser = {.role = PKI_ROLE_RELEASER};
    const char *role = pki_role_name(api_role_needed(path, method, &viewer)), *described;
    json_t *operation = description_operation(method, path);

    if (operation == NULL)
        fail_msg("%s %s is not described" ADVICE, method, path);
    described = json_string_value(json_object_get(operation, "x-role"));
    if (described == NULL || !streq(described, role))
        fail_msg("%s %s needs x-role: %s" ADVICE, method, path, role);
    if (json_is_true(json_object_get(operation, "x-scheduler")) !=
        (api_role_needed(path, method, &scheduler) == PKI_ROLE_SCHEDULER))
        fail_msg("%s %s has the wrong x-scheduler" ADVICE, method, path);
    if (json_is_true(json_object_get(operation, "x-releaser")) !=
        (api_role_needed(path, method, &releaser) == PKI_ROLE_RELEASER))
        fail_msg("%s %s has the wrong x-releaser" ADVICE, method, path);
    return operation;
}

static void test_every_route_is_described(void **state)
{
    Fleet__Label stale = {.key = (char *)"stale", .value = (char *)"yes"}, *query[] = {&stale};
    const Fleet__ApiRequest asks_stale = {.query = query, .n_query = 1};
    struct api_route route;

    for (size_t i = 0; api_route_each(i, &route); i++) {
        _cleanup_(freep) char *path = path_of(&route);
        json_t *operation = operation_with_its_roles(route.method->name, path);
        /* A transfer of leadership proposes no command, so nothing records its key. */
        const bool retries = route.method->kind == API_CHANGE && !streq(route.resource, "leadership");

        if (has_parameter(operation, "stale") != api_asks_stale(route.method, &asks_stale))
            fail_msg("%s %s is wrong about the parameter stale" ADVICE, route.method->name, path);
        if (has_parameter(operation, "Idempotency-Key") != retries)
            fail_msg("%s %s has the wrong x-retries" ADVICE, route.method->name, path);
    }
    for (size_t i = 0; i < ARRAY_SIZE(beside_the_table); i++)
        operation_with_its_roles(beside_the_table[i][0], beside_the_table[i][1]);
}

static void test_nothing_else_is_described(void **state)
{
    size_t routes = 0, operations = 0;
    struct api_route route;
    const char *path;
    json_t *methods;

    while (api_route_each(routes, &route))
        routes++;
    json_object_foreach (json_object_get(description_get(), "paths"), path, methods)
        operations += json_object_size(methods) - (json_object_get(methods, "parameters") != NULL);
    assert_int_equal(operations, routes + ARRAY_SIZE(beside_the_table));
}

static void test_it_is_served_without_a_leader(void **state)
{
    struct world *world = *state;

    world->leads = false;
    assert_get(world, V1 "/openapi.json", NULL, api_openapi_text());
    assert_string_equal(world->content_type, "application/json");
    assert_int_equal(world->barriers, 0);
}

static void test_wrong_responses_are_noticed(void **state)
{
    static const struct {
        unsigned status;
        const char *body, *complaint;
    } cases[] = {
        {200, "{\"machines\":[{\"id\":\"a\",\"state\":\"ready\",\"metadata\":{\"k\":\"v\"}}]}", ""},
        {200, "{\"machines\":[{\"id\":\"a\",\"state\":\"ready\",\"color\":1}]}",
         "machines: item 0: color is not described"},
        {200, "{\"machines\":[{\"state\":\"ready\"}]}", "machines: item 0: id is missing"},
        {200, "{\"machines\":[{\"id\":\"a\",\"state\":\"fine\"}]}",
         "machines: item 0: state: \"fine\" is not in the enum"},
        {200, "{\"nextPageToken\":null}", "nextPageToken: its type is null"},
        {201, "{}", "the status is not described"},
        {503, "{}", "error is missing"},
    };

    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        const struct api_answer answer = {.status = cases[i].status,
                                          .content_type = "application/json",
                                          .body = cases[i].body,
                                          .size = strlen(cases[i].body)};
        struct err err = {0};
        const int r = description_check(description_operation("GET", "/v1-alpha/machines"), &answer, &err);

        assert_string_equal(r < 0 ? err_text(&err, r) : "", cases[i].complaint);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_every_route_is_described),
        cmocka_unit_test(test_nothing_else_is_described),
        TEST(test_it_is_served_without_a_leader),
        cmocka_unit_test(test_wrong_responses_are_noticed),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
