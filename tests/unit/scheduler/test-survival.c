/* SPDX-License-Identifier: Apache-2.0 */
/* What the outcome of a loss means for a site. */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "fleetd/scheduler/scenarios/survival.h"
#include "raftstore/registry/move/moves.h"

#define WEB     "shop-web.service"
#define WORKER  "shop-worker.service"
#define DB      "shop-db.service"
#define REPLICA "shop-api@1.service" /* One of two. */
#define SHARED  "search.service"     /* Of another application. */
#define PROXY   "publish-proxy.service"
#define FAILS   "shop.example.com does not survive the loss of node2: "
#define HOLDS   "shop.example.com survives the loss of any one host"

#define MOVES(name)          .unit = (name), .kind = PROSPECT_MOVES
#define STAYS(name, data)    .unit = (name), .kind = PROSPECT_UNPLACED, .data_unit = (data)
#define UNPLACED(name, why)  .unit = (name), .kind = PROSPECT_UNPLACED, .obstacle = (why), .reason = "a rule"
#define FAILS_OVER(name, ms) MOVES(name), .data_unit = (name), .needs_mirror = true, .loss_ms = (ms)

static const struct row {
    const char *name;
    const char *summary;
    struct prospect prospects[2];
    const char *down;   /* The unit of an outage. */
    const char *leased; /* A service with a lease. */
    size_t host_count;
    const char *absent; /* A service without a machine. */
    const char *failed; /* A replica that does not serve. The other one does. */
    bool omits_details, loses_majority, brakes, is_only_host;
} rows[] = {
    {"a service moves", HOLDS, .prospects = {{MOVES(WEB)}}, .down = WEB},
    {"a unit of another site stays", HOLDS, .prospects = {{STAYS("blog.service", "blog.service")}}},
    {"the unit with the data is named, not the one tied to it", FAILS "worker has no mirror",
     .prospects = {{STAYS(WEB, WORKER)}, {STAYS(WORKER, WORKER)}}},
    {"a needed unit has its whole name", FAILS SHARED " has no mirror",
     .prospects = {{STAYS(SHARED, SHARED)}}},
    {"a mirror without a failover", FAILS "db does not fail over, because it has no FailoverMaxLossSec=",
     .prospects = {{STAYS(DB, DB), .no_failover = "it has no FailoverMaxLossSec="}}},
    {"the worst failover", HOLDS "; a failover of db loses up to 13s of writes",
     .prospects = {{FAILS_OVER(WORKER, 2000)}, {FAILS_OVER(DB, 12001)}}},
    {"a failover of unknown cost", HOLDS "; a failover of db loses its latest writes",
     .prospects = {{FAILS_OVER(DB, MOVE_LOSS_UNKNOWN)}, {FAILS_OVER(WORKER, 2000)}}},
    {"other hosts may be lost", FAILS "db has no mirror; it survives the loss of any other host",
     .prospects = {{STAYS(DB, DB)}}, .host_count = 2},
    {"unless there are none", FAILS "db has no mirror", .prospects = {{STAYS(DB, DB)}}, .host_count = 1},
    {"or there is a doubt", FAILS "db has no mirror", .prospects = {{STAYS(DB, DB)}}, .host_count = 2,
     .absent = WEB},
    {"replicated data", HOLDS, .prospects = {{.unit = DB, .kind = PROSPECT_REPLICATED, .data_unit = DB}}},
    {"no capacity", FAILS "no other host has the capacity for web",
     .prospects = {{UNPLACED(WEB, OBSTACLE_ROOM)}}},
    {"a rule", FAILS "web gets no other host (a rule)", .prospects = {{UNPLACED(WEB, OBSTACLE_RULES)}}},
    {"another replica stands in", HOLDS, .prospects = {{UNPLACED(REPLICA, OBSTACLE_RULES)}}},
    {"also for one that has failed", HOLDS, .prospects = {{UNPLACED(REPLICA, OBSTACLE_RULES)}},
     .failed = REPLICA},
    {"no rule for a releaser", FAILS "web gets no other host", .prospects = {{UNPLACED(WEB, OBSTACLE_RULES)}},
     .omits_details = true},
    {"but not for data", FAILS "api@1 has no mirror", .prospects = {{STAYS(REPLICA, REPLICA)}}},
    {"the only proxy", FAILS PROXY " runs only there", .down = PROXY},
    {"the end of the majority counts for each site", FAILS "the other hosts are no majority",
     .prospects = {{MOVES(REPLICA)}}, .loses_majority = true},
    {"nothing moves then", FAILS "the other hosts are no majority, so web cannot move",
     .prospects = {{MOVES(WEB)}}, .loses_majority = true},
    {"and a lease ends", FAILS "the other hosts are no majority, so db stops", .leased = DB,
     .loses_majority = true},
    {"the brake", FAILS "the mass-failure brake keeps web from moving", .prospects = {{MOVES(WEB)}},
     .brakes = true},
    {"one host", FAILS "it is the only host", .prospects = {{STAYS(DB, DB)}}, .is_only_host = true},
    {"another scheduler", "shop.example.com may not survive the loss of a host: web has another scheduler",
     .prospects = {{.unit = WEB, .kind = PROSPECT_UNKNOWN}}},
    {"a service is down already",
     "shop.example.com may not survive the loss of a host: db has no active instance now", .absent = DB},
};

static void add_service(struct site_parts *site, const struct row *row, const char *name,
                        const char *instance)
{
    struct site_service *service = NAME_MAP_ENSURE(&site->services, name, struct site_service);
    struct site_instance *copy = NAME_MAP_ENSURE(&site->instances, instance, struct site_instance);

    service->is_global = streq(name, PROXY);
    service->has_lease = streq(name, row->leased ?: "");
    service->machine_count = streq(name, instance) || row->failed != NULL ? 1 : 2;
    if (streq(name, row->absent ?: ""))
        service->machine_count = 0;
    copy->service = service;
    copy->serves = service->machine_count > 0 && !streq(instance, row->failed ?: "");
    if (str_has_prefix(name, "shop-"))
        name_set_add(&site->own, name);
}

static struct site_parts make_site(const struct row *row)
{
    static const char *const units[] = {WEB, WORKER, DB, SHARED, PROXY};
    struct site_parts site = {.application = xstrdup("shop"), .subject = xstrdup("shop.example.com")};

    for (size_t i = 0; i < ARRAY_SIZE(units); i++)
        add_service(&site, row, units[i], units[i]);
    add_service(&site, row, "shop-api@.service", REPLICA);
    return site;
}

/* Loses each of the hosts with the row's outcome. */
static void check(const struct row *row, const char *const *hosts, const char *wanted)
{
    _cleanup_(site_parts_done) struct site_parts site = make_site(row);
    _cleanup_(survival_done) struct survival survival = {0};
    const struct scenario_outcome outcome = {
        .prospects = (struct prospect *)row->prospects,
        .prospect_count = (size_t)(row->prospects[0].unit != NULL) + (row->prospects[1].unit != NULL),
        .outages = &(struct outage){.unit = (char *)row->down},
        .outage_count = row->down != NULL,
        .brakes = row->brakes,
    };
    _cleanup_(freep) char *summary = NULL;

    survival_init(&survival, &site);
    survival.omits_details = row->omits_details;
    survival.host_count = row->host_count;
    for (; *hosts != NULL; hosts++)
        survival_add_trial(&survival, &(struct survival_trial){"id", *hosts, &outcome, !row->loses_majority,
                                                               row->is_only_host});
    summary = survival_summary(&survival);
    assert_string_equal(summary, wanted);
    assert_int_equal(survival_verdict(&survival) == SURVIVAL_SURVIVES, str_has_prefix(wanted, HOLDS));
}

static void a_row_has_its_summary(void **state)
{
    const struct row *row = *state;

    check(row, (const char *[]){"node2", NULL}, row->summary);
}

static void the_summary_names_each_loss(void **state)
{
    check(&(struct row){.prospects = {{STAYS(DB, DB)}}}, (const char *[]){"node2", "b", "c", "d", "e", NULL},
          FAILS "db has no mirror; nor of b: db has no mirror; nor of c: db has no mirror; nor of d, e "
                "(fleetctl plan --lose-any)");
}

int main(void)
{
    struct CMUnitTest tests[ARRAY_SIZE(rows) + 1] = {cmocka_unit_test(the_summary_names_each_loss)};

    for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
        tests[i + 1] = (struct CMUnitTest){
            .name = rows[i].name, .test_func = a_row_has_its_summary, .initial_state = (void *)&rows[i]};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
