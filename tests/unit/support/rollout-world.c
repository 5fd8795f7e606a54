/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "tests/unit/support/rollout-world.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

void raise_level(struct world *w)
{
    Fleet__SetLevel body = FLEET__SET_LEVEL__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    body.level = FEATURE_LEVEL;
    command.body_case = FLEET__COMMAND__BODY_SET_LEVEL;
    command.set_level = &body;
    applies(w, &command);
}

void all_report(struct world *w, const char *state)
{
    for (const char *name = "abc"; *name != '\0'; name++) {
        const char word[] = {*name, '\0'};
        const struct machine *m = machine_of(w, word);

        for (size_t i = 0; i < m->count && m->session != 0; i++)
            if (m->items[i].wanted > m->items[i].carried_out || !streq(m->items[i].active, state))
                reports(w, word, m->items[i].unit, state);
    }
}

const struct registry_revision *newest(const struct world *w)
{
    return registry_newest_revision(registry_unit(w->registry, WEB));
}

size_t count_updated(const struct world *w)
{
    const struct registry_unit *unit = registry_unit(w->registry, WEB), *instance;
    size_t count = 0;

    for (size_t i = 0; (instance = registry_rollout_instance(w->registry, unit, i)) != NULL; i++)
        count += instance->content == newest(w)->content;
    return count;
}

void three_replicas(struct world *w, const char *text)
{
    three_machines(w);
    raise_level(w);
    user_applies(w, WEB, text);
    all_report(w, "active");
    advance(w, 5000);
    assert_int_equal(newest(w)->state, ROLLOUT_DONE);
    assert_true(newest(w)->healthy);
}
