/* SPDX-License-Identifier: Apache-2.0 */
/* All copies of a revision get one digest of its image, whichever machines resolve the tag. And a pod goes
 * back as a whole. */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "fleetd/scheduler/containers.h"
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
    world_done(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_first_report_counts_and_all_machines_hear_of_it),
        cmocka_unit_test(only_a_machine_of_the_unit_is_believed),
        cmocka_unit_test(a_rollout_resolves_ahead_and_a_rollback_has_the_old_digest),
        cmocka_unit_test(a_pod_takes_a_container_back_whose_rollout_is_done),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
