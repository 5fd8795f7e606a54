/* SPDX-License-Identifier: Apache-2.0 */
/* All copies of a revision get one digest of its image, whichever machines resolve the tag. And a pod goes
 * back as a whole. */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "fleetd/scheduler/containers.h"
#include "fleetd/scheduler/images/registry_auth.h"
#include "fleetd/scheduler/prepare/digests.h"
#include "fleetd/scheduler/problems/problems.h"
#include "tests/unit/support/rollout-world.h"
#include "tests/unit/support/scheduler-world-parts.h"

#define CONTAINER(tag) \
    "[Container]\nImage=example.org/web:" tag "\n[X-Fleet-Quadlet]\nFile=web@.container\n" REPLICAS
#define DIGEST(c) "sha256:" c "123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"

static void begin(struct world *w)
{
    three_machines(w);
    raise_level(w);
    gets_metadata(w, "a", "podman", "5.4.2");
    gets_metadata(w, "b", "podman", "5.4.2");
    user_applies(w, WEB, CONTAINER("1"));
}

/* 'ahead': the machine reports on a request to prepare the newest revision. */
static void resolves(struct world *w, const char *name, const char *unit, const char *digest, bool ahead)
{
    const struct machine *m = machine_of(w, name);
    Fleet__ImageDigest resolved = FLEET__IMAGE_DIGEST__INIT;
    Fleet__UnitReport report = FLEET__UNIT_REPORT__INIT, *reports[] = {&report};
    Fleet__PreparationReport preparation = FLEET__PREPARATION_REPORT__INIT;
    struct effects effects = {0};

    resolved.hash = (char *)newest(w)->content->hash;
    resolved.digest = (char *)digest;
    report.name = preparation.unit = (char *)unit;
    report.resolved = preparation.resolved = &resolved;
    if (ahead)
        scheduler_session_preparation(w->scheduler, m->id, m->session, &preparation, w->now_ms, &effects);
    else
        scheduler_session_report(w->scheduler, m->id, m->session, reports, 1, w->now_ms, &effects);
    carry_out(w, &effects);
}

/* The digest in the unit's share, and the number of images that its machine is to keep. */
static void assert_sent(struct world *w, const char *name, const char *digest, size_t kept)
{
    const struct registry_unit *unit = registry_unit(w->registry, name);
    _cleanup_(share_container_done) struct share_container lists = {0};
    Fleet__ShareUnit share = FLEET__SHARE_UNIT__INIT;

    share_container_fill(w->registry, unit->target, unit, unit->content, &lists, &share);
    assert_string_equal(share.image_digest, digest);
    assert_int_equal(share.n_kept_images, kept);
}

static void the_first_report_counts_and_all_machines_hear_of_it(void **state)
{
    struct world w;

    begin(&w);
    assert_sent(&w, "web@2.service", "", 0);
    world_forget(&w);
    resolves(&w, "a", "web@1.service", DIGEST("a"), false);
    assert_int_equal(w.shares, 2);
    resolves(&w, "b", "web@2.service", DIGEST("b"), false);
    assert_int_equal(w.shares, 3);
    assert_sent(&w, "web@2.service", DIGEST("a"), 1);

    is_restored(&w, "a"); /* From a snapshot. */
    user_scales(&w, WEB, 4);
    assert_sent(&w, "web@4.service", DIGEST("a"), 1);
    world_done(&w);
}

static void only_a_machine_of_the_unit_is_believed(void **state)
{
    struct world w;

    begin(&w);
    resolves(&w, "c", "web@1.service", DIGEST("c"), false);
    resolves(&w, "c", "web@1.service", DIGEST("c"), true);
    resolves(&w, "a", "web@1.service", "sha256:a --privileged", false);
    assert_sent(&w, "web@1.service", "", 0);
    world_done(&w);
}

static void a_rollout_resolves_ahead_and_a_rollback_has_the_old_digest(void **state)
{
    struct world w;

    begin(&w);
    resolves(&w, "a", "web@1.service", DIGEST("a"), false);
    all_report(&w, "active");
    advance(&w, 5000);
    user_applies(&w, WEB, CONTAINER("2"));
    resolves(&w, "a", "web@1.service", DIGEST("b"), true);
    assert_sent(&w, "web@1.service", DIGEST("a"), 2);
    prepares(&w, "a", "web@1.service", FLEET__PREPARATION_STATE__PREPARATION_DONE, "");
    advance(&w, 300);
    assert_sent(&w, "web@1.service", DIGEST("b"), 2);
    user_changes_rollout(&w, WEB, FLEET__ROLLOUT_STEP__ROLLOUT_STEP_BACK);
    assert_string_equal(newest(&w)->content->digest, DIGEST("a"));
    world_done(&w);
}

static void only_the_images_of_history_may_yield(void **state)
{
    _cleanup_(share_container_done) struct share_container lists = {0};
    Fleet__ShareUnit share = FLEET__SHARE_UNIT__INIT;
    struct world w;

    begin(&w);
    resolves(&w, "a", "web@1.service", DIGEST("a"), false);
    all_report(&w, "active");
    advance(&w, 60000);
    user_applies(&w, WEB, CONTAINER("2"));
    resolves(&w, "a", "web@1.service", DIGEST("b"), true);
    user_applies(&w, WEB, CONTAINER("3"));
    resolves(&w, "a", "web@1.service", DIGEST("c"), true);
    share_container_fill(w.registry, "a", registry_unit(w.registry, "web@1.service"), newest(&w)->content,
                         &lists, &share);
    assert_int_equal(share.n_kept_images, 3);
    assert_int_equal(share.n_old_images, 1);
    assert_string_equal(share.old_images[0], DIGEST("b"));
    world_done(&w);
}

static void an_image_without_a_digest_is_kept_by_its_unit_file(void **state)
{
#define ARCHIVE(name) \
    "[Container]\nImage=oci-archive:/srv/" name "\n[X-Fleet-Quadlet]\nFile=web@.container\n" REPLICAS
    _cleanup_(share_container_done) struct share_container lists = {0};
    Fleet__ShareUnit share = FLEET__SHARE_UNIT__INIT;
    struct world w;

    begin(&w);
    user_applies(&w, WEB, ARCHIVE("2.tar"));
    share_container_fill(w.registry, "a", registry_unit(w.registry, "web@1.service"), newest(&w)->content,
                         &lists, &share);
    assert_true(strlist_has(&lists.kept_images, newest(&w)->content->hash));
    assert_int_equal(share.n_old_images, 0);
    world_done(&w);
}

static void repeated_reports_of_a_digest_get_few_shares(void **state)
{
    struct world w;
    uint64_t before;

    begin(&w);
    resolves(&w, "a", "web@1.service", DIGEST("a"), false);
    all_report(&w, "active");
    advance(&w, 5000);
    user_applies(&w, WEB, CONTAINER("2"));
    before = machine_of(&w, "a")->shares_taken;
    for (unsigned i = 0; i < 100; i++)
        resolves(&w, "a", "web@1.service", DIGEST("b"), true);
    assert_in_range(machine_of(&w, "a")->shares_taken - before, 1, 10);
    world_done(&w);
}

/* ---- machines that are not trusted ---- */

#define ONE "one.service"
#define ONE_TEXT(rules) \
    "[Container]\nImage=example.org/web:1\n[X-Fleet-Quadlet]\nFile=one.container\n[X-Fleet]\n" rules

/* 'podman': the machines that have it. 'trusted' may be NULL. */
static void begin_with_workers(struct world *w, const char *podman, const char *trusted, const char *text)
{
    Fleet__MachineChange change = FLEET__MACHINE_CHANGE__INIT;

    three_machines(w);
    raise_level(w);
    cluster_sets(w, "host_role", "none");
    for (const char *name = podman; *name != '\0'; name++)
        gets_metadata(w, (char[]){*name, '\0'}, "podman", "5.4.2");
    if (trusted != NULL) {
        change.machine_id = machine_of(w, trusted)->id;
        change.trusted = true;
        change_machine(w, &change);
    }
    user_submits(w, ONE, text, LAUNCHED);
    world_forget(w);
}

static void names(struct world *w, const char *name, const char *digest)
{
    const struct machine *m = machine_of(w, name);
    Fleet__ImageDigest resolved = FLEET__IMAGE_DIGEST__INIT;
    Fleet__UnitReport report = FLEET__UNIT_REPORT__INIT, *reports[] = {&report};
    struct effects effects = {0};

    resolved.hash = (char *)registry_unit(w->registry, ONE)->content->hash;
    resolved.digest = (char *)digest;
    report.name = ONE;
    report.resolved = &resolved;
    scheduler_session_report(w->scheduler, m->id, m->session, reports, 1, w->now_ms, &effects);
    carry_out(w, &effects);
}

/* Only this machine was asked since the last call. 'digest' NULL: its pull fails. */
static void is_asked(struct world *w, const char *name, const char *digest)
{
    _cleanup_(freep) char *json = xasprintf("{\"digest\":\"%s\"}", digest ?: "");
    Fleet__HostReply reply = FLEET__HOST_REPLY__INIT;

    assert_int_equal(w->resolving.count, 1);
    assert_string_equal(w->resolving.items[0], machine_of(w, name)->id);
    world_forget(w);
    reply.json = (ProtobufCBinaryData){strlen(json), (uint8_t *)json};
    scheduler_take_pull_reply(w->scheduler, machine_of(w, name)->id,
                              registry_unit(w->registry, ONE)->content->hash, digest != NULL ? &reply : NULL);
    advance(w, 1);
}

static void assert_gets(struct world *w, const char *name, const char *digest)
{
    const struct registry_unit *unit = registry_unit(w->registry, ONE);
    _cleanup_(share_container_done) struct share_container lists = {0};
    Fleet__ShareUnit share = FLEET__SHARE_UNIT__INIT;

    share_container_fill(w->registry, machine_of(w, name)->id, unit, unit->content, &lists, &share);
    assert_string_equal(share.image_digest, digest);
}

/* "": there is none. */
static const char *dispute(struct world *w)
{
    const struct problem *problem;

    advance(w, 5000);
    problem = scheduler_problems(w->scheduler, PROBLEM_IMAGE_DISPUTED);
    return problem != NULL ? problem->reason : "";
}

static void a_workers_digest_reaches_no_other_machine(void **state)
{
    struct world w;

    begin_with_workers(&w, "abc", "a", ONE_TEXT("Global=yes\n"));
    names(&w, "c", DIGEST("c"));
    assert_gets(&w, "a", "");
    assert_gets(&w, "b", "");
    names(&w, "b", DIGEST("c")); /* Two workers do not outvote a trusted machine. */
    assert_gets(&w, "a", "");
    is_asked(&w, "a", DIGEST("a"));
    assert_int_equal(w.shares, 3);
    assert_gets(&w, "c", DIGEST("a"));
    assert_string_equal(dispute(&w), ""); /* No machine has run the other image. */
    world_done(&w);
}

static void two_workers_must_agree(void **state)
{
    struct world w;

    begin_with_workers(&w, "abc", NULL, ONE_TEXT(""));
    names(&w, "a", DIGEST("a"));
    is_asked(&w, "b", DIGEST("b"));
    assert_gets(&w, "a", "");
    is_asked(&w, "c", DIGEST("b"));
    assert_gets(&w, "a", DIGEST("b"));
    world_done(&w);
}

static void workers_decide_if_the_trusted_machine_cannot_pull(void **state)
{
    struct world w;

    begin_with_workers(&w, "abc", "c", ONE_TEXT(""));
    names(&w, "a", DIGEST("a"));
    is_asked(&w, "c", NULL);
    is_asked(&w, "b", DIGEST("a"));
    assert_gets(&w, "c", DIGEST("a"));
    world_done(&w);
}

static void the_only_machine_that_fits_starts_at_once(void **state)
{
    struct world w;

    begin_with_workers(&w, "abc", "a", ONE_TEXT("MachineMetadata=disk=ssd\n"));
    gets_metadata(&w, "c", "disk", "ssd");
    world_forget(&w);
    names(&w, "c", DIGEST("c"));
    assert_int_equal(w.resolving.count, 0);
    assert_int_equal(w.shares, 1);
    assert_gets(&w, "c", DIGEST("c"));
    is_restored(&w, "c"); /* From a snapshot. */
    assert_gets(&w, "c", DIGEST("c"));
    assert_gets(&w, "a", "");
    world_done(&w);
}

static void a_failover_confirms_the_digest(void **state)
{
    struct world w;

    begin_with_workers(&w, "a", NULL, ONE_TEXT(""));
    names(&w, "a", DIGEST("a"));
    gets_metadata(&w, "b", "podman", "5.4.2");
    loses_power(&w, "a");
    advance(&w, 3 * (uint64_t)TTL_MS);
    assert_string_equal(placed_on(&w, ONE), "b");
    assert_gets(&w, "b", "");
    names(&w, "b", DIGEST("a"));
    assert_gets(&w, "c", DIGEST("a"));
    world_done(&w);
}

static void a_disagreement_is_a_problem_and_stops_nothing(void **state)
{
    struct world w;

    begin_with_workers(&w, "ab", NULL, ONE_TEXT(""));
    names(&w, "a", DIGEST("a"));
    is_asked(&w, "b", DIGEST("b"));
    assert_gets(&w, "a", DIGEST("a"));
    assert_gets(&w, "b", DIGEST("b"));
    assert_gets(&w, "c", "");
    assert_non_null(strstr(dispute(&w), registry_machine(w.registry, machine_of(&w, "a")->id)->hostname));
    assert_non_null(strstr(dispute(&w), " has resolved example.org/web:1 to sha256:a123456789ab, but "));
    assert_non_null(strstr(dispute(&w), "b to sha256:b123456789ab"));
    is_removed(&w, "b");
    assert_string_equal(dispute(&w), "");
    world_done(&w);
}

static void a_silent_machine_delays_no_start_for_long(void **state)
{
    struct world w;

    begin_with_workers(&w, "ab", "b", ONE_TEXT(""));
    names(&w, "a", DIGEST("a"));
    advance(&w, DIGEST_WAIT_MS);
    assert_gets(&w, "a", DIGEST("a"));
    assert_gets(&w, "b", "");
    is_asked(&w, "b", DIGEST("b"));
    assert_gets(&w, "a", DIGEST("b"));
    assert_non_null(strstr(dispute(&w), "counts from the next start"));
    user_restarts(&w, ONE);
    assert_string_equal(dispute(&w), "");
    world_done(&w);
}

/* Older replicas know only a digest that binds all machines. */
static void no_resolution_is_recorded_during_an_upgrade(void **state)
{
    Fleet__SetLevel body = FLEET__SET_LEVEL__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;
    struct world w;

    three_machines(&w);
    body.level = FEATURE_LEVEL_RESOLUTIONS - 1;
    command.body_case = FLEET__COMMAND__BODY_SET_LEVEL;
    command.set_level = &body;
    applies(&w, &command);
    cluster_sets(&w, "host_role", "none");
    gets_metadata(&w, "a", "podman", "5.4.2");
    gets_metadata(&w, "b", "podman", "5.4.2");
    user_submits(&w, ONE, ONE_TEXT(""), LAUNCHED);
    names(&w, "a", DIGEST("a"));
    is_asked(&w, "b", NULL);
    assert_gets(&w, "b", DIGEST("a"));
    assert_int_equal(registry_unit(w.registry, ONE)->content->resolution_count, 0);
    world_done(&w);
}

static void a_new_leader_asks_again(void **state)
{
    struct world w;

    begin_with_workers(&w, "ab", "b", ONE_TEXT(""));
    names(&w, "a", DIGEST("a"));
    leads(&w);
    opens_session(&w, "a");
    world_forget(&w);
    names(&w, "a", DIGEST("a"));
    assert_int_equal(w.resolving.count, 0); /* The trusted machine has not called yet. */
    assert_gets(&w, "a", "");
    opens_session(&w, "b");
    advance(&w, 1000);
    is_asked(&w, "b", DIGEST("b"));
    assert_gets(&w, "a", DIGEST("b"));
    world_done(&w);
}

static void a_machine_that_cannot_get_the_unit_is_not_asked(void **state)
{
    struct world w;

    begin_with_workers(&w, "abc", NULL, ONE_TEXT("MachineOf=anchor.service\n"));
    user_submits(&w, "anchor.service", ON_C, LAUNCHED);
    names(&w, "c", DIGEST("c"));
    assert_int_equal(w.resolving.count, 0);
    assert_gets(&w, "c", DIGEST("c"));
    world_done(&w);
}

static void a_machine_gets_only_the_login_for_its_image(void **state)
{
    static const char all[] =
        "{\"auths\":{\"example.org\":1,\"example.org/team\":2,\"example.org:5000\":3,"
        "\"https://index.docker.io/v1/\":4},\"credHelpers\":{\"ecr.example\":\"x\"},\"other\":5}";
    static const struct {
        const char *image, *sent;
    } cases[] = {
        {"example.org/web:1", "{\"auths\":{\"example.org\":1}}"},
        {"docker://example.org/teamwork@" DIGEST("a"), "{\"auths\":{\"example.org\":1}}"},
        {"example.org/team/web:%H", "{\"auths\":{\"example.org/team\":2}}"},
        {"example.org/${TEAM}/web", "{\"auths\":{\"example.org/team\":2,\"example.org\":1}}"},
        {"example.org:5000/web:1", "{\"auths\":{\"example.org:5000\":3}}"},
        {"docker.io/library/nginx", "{\"auths\":{\"https://index.docker.io/v1/\":4}}"},
        {"nginx:1", "{\"auths\":{\"https://index.docker.io/v1/\":4}}"},
        {"ecr.example/web", "{\"credHelpers\":{\"ecr.example\":\"x\"}}"},
        {"example.org.example.net/web", ""},
    };

    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        _cleanup_(freep) char *sent = registry_auth_select(all, strlen(all), cases[i].image);

        assert_string_equal(sent ?: "", cases[i].sent);
    }
    assert_null(registry_auth_select("no JSON", strlen("no JSON"), "example.org/web"));
}

static void an_assignment_has_no_login_for_another_registry(void **state)
{
    static const char all[] = "{\"auths\":{\"example.org\":\"ours\",\"example.net\":\"theirs\"}}";
    _cleanup_(share_container_done) struct share_container lists = {0};
    Fleet__SetCredential body = FLEET__SET_CREDENTIAL__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;
    Fleet__ShareUnit share = FLEET__SHARE_UNIT__INIT;
    const struct registry_unit *unit;
    struct world w;

    begin(&w);
    body.name = QUADLET_REGISTRY_AUTH;
    body.value = (ProtobufCBinaryData){strlen(all), (uint8_t *)all};
    command.body_case = FLEET__COMMAND__BODY_SET_CREDENTIAL;
    command.set_credential = &body;
    applies(&w, &command);
    unit = registry_unit(w.registry, "web@1.service");
    share_container_fill(w.registry, unit->target, unit, unit->content, &lists, &share);
    assert_non_null(memmem(share.registry_auth.data, share.registry_auth.len, "ours", strlen("ours")));
    assert_null(memmem(share.registry_auth.data, share.registry_auth.len, "theirs", strlen("theirs")));
    world_done(&w);
}

#define POD "shop-pod.service"
#define APP "app.service"
#define POD_TEXT(n)                                                       \
    "[Pod]\nShmSize=" n "\n[X-Fleet-Quadlet]\nFile=shop.pod\nMember=" APP \
    "\n[X-Fleet]\nUpdateOnFailure=rollback\n"
#define APP_TEXT(n)           \
    "[Container]\nRootfs=/" n \
    "\n[X-Fleet-Quadlet]\nFile=app.container\n[X-Fleet]\nUpdateWatchSec=1\nMachineOf=" POD "\n"

static void a_pod_takes_a_container_back_whose_rollout_is_done(void **state)
{
    const struct registry_revision *pod, *app;
    struct world w;

    begin(&w);
    user_applies_both(&w, POD, POD_TEXT("1"), APP, APP_TEXT("1"));
    all_report(&w, "active");
    advance(&w, 11000);
    user_applies_both(&w, POD, POD_TEXT("2"), APP, APP_TEXT("2"));
    prepares(&w, placed_on(&w, POD), POD, FLEET__PREPARATION_STATE__PREPARATION_DONE, "");
    prepares(&w, placed_on(&w, POD), APP, FLEET__PREPARATION_STATE__PREPARATION_DONE, "");
    advance(&w, 300);
    all_report(&w, "active");
    advance(&w, 2000);
    assert_int_equal(registry_newest_revision(registry_unit(w.registry, APP))->state, ROLLOUT_DONE);
    fails(&w, placed_on(&w, POD), POD, "done");
    advance(&w, 6000);
    pod = registry_newest_revision(registry_unit(w.registry, POD));
    app = registry_newest_revision(registry_unit(w.registry, APP));
    assert_true(pod->back && app->back && pod->since == app->since);
    assert_int_equal(app[-1].failed.count, 0); /* It has not waited, so a later rollback goes further back. */
    world_done(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_first_report_counts_and_all_machines_hear_of_it),
        cmocka_unit_test(only_a_machine_of_the_unit_is_believed),
        cmocka_unit_test(a_rollout_resolves_ahead_and_a_rollback_has_the_old_digest),
        cmocka_unit_test(only_the_images_of_history_may_yield),
        cmocka_unit_test(an_image_without_a_digest_is_kept_by_its_unit_file),
        cmocka_unit_test(repeated_reports_of_a_digest_get_few_shares),
        cmocka_unit_test(a_workers_digest_reaches_no_other_machine),
        cmocka_unit_test(two_workers_must_agree),
        cmocka_unit_test(workers_decide_if_the_trusted_machine_cannot_pull),
        cmocka_unit_test(the_only_machine_that_fits_starts_at_once),
        cmocka_unit_test(a_failover_confirms_the_digest),
        cmocka_unit_test(a_disagreement_is_a_problem_and_stops_nothing),
        cmocka_unit_test(a_silent_machine_delays_no_start_for_long),
        cmocka_unit_test(no_resolution_is_recorded_during_an_upgrade),
        cmocka_unit_test(a_new_leader_asks_again),
        cmocka_unit_test(a_machine_that_cannot_get_the_unit_is_not_asked),
        cmocka_unit_test(a_machine_gets_only_the_login_for_its_image),
        cmocka_unit_test(an_assignment_has_no_login_for_another_registry),
        cmocka_unit_test(a_pod_takes_a_container_back_whose_rollout_is_done),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
