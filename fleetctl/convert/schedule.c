/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/convert/schedule.h"

#include "fleetctl/convert/passwords.h"
#include "units/schedule/schedule.h"

/* An empty value cannot mean "no schedule": a variable that is not set would run the job at once. */
static void check_time(struct draft *d, const struct node *item)
{
    struct project *p = d->project;
    _cleanup_(unit_file_freep) struct unit_file *timer = unit_file_new();
    const char *time = node_text(p, item);
    struct err err = {0};

    timer->notation = p->notation;
    unit_file_add(timer, "Timer", SCHEDULE_KEY, time);
    if (time[0] == '\0')
        project_fail(p, item->at, SCHEDULE_KEY " of %s is empty: write a time such as \"daily\"",
                     d->node->key);
    else if (passwords_are_in(p, time, strlen(time)))
        project_fail(p, item->at, SCHEDULE_KEY " of %s has a password: write a time", d->node->key);
    else if (schedule_check(timer, 0, &err) < 0)
        project_fail(p, item->at, "service %s: %s", d->node->key, err.text);
}

void schedule_read(struct draft *d)
{
    struct project *p = d->project;
    struct node *key = draft_fleet_key(d, SCHEDULE_KEY);

    if (key == NULL || (key->replaces && key->kind == NODE_NULL)) /* !reset has removed it. */
        return;
    d->is_job = d->is_scheduled = true;
    if (node_step(key, NULL) == NULL)
        project_fail(p, key->at, SCHEDULE_KEY " of %s is empty: write a time such as \"daily\"",
                     d->node->key);
    NODE_FOREACH (item, key)
        check_time(d, item);
    if (d->has_replicas || d->is_global)
        project_fail(p, key->at, "%s has " SCHEDULE_KEY ", so it runs once for each time: remove %s",
                     d->node->key, d->is_global ? "the global mode" : "its replicas");
}

/* Persistent= makes up for a run that a lost host has missed. systemd's default accuracy is a minute, so a
 * run could be late by that, and a change of the schedule would then skip it. A timer that has started
 * needs no long watch. */
void schedule_write_timer(struct draft *d)
{
    struct project *p = d->project;
    _cleanup_(draft_done) struct draft timer = {.project = p};
    struct node *key = draft_fleet_key(d, SCHEDULE_KEY);

    if (!d->is_scheduled)
        return;
    draft_add(&timer, key->at, IN_UNIT, "Description",
              project_text(p, SCHEDULE_DESCRIPTION "%s of %s", d->node->key, p->name));
    NODE_FOREACH (item, key)
        draft_add(&timer, item->at, IN_OWN, SCHEDULE_KEY, node_text(p, item));
    draft_add(&timer, key->at, IN_OWN, "Persistent", "yes");
    draft_add(&timer, key->at, IN_OWN, "AccuracySec", "1s");
    draft_add(&timer, key->at, IN_FLEET, "UpdateWatchSec", "1s");
    draft_write(&timer, project_text(p, "%s.timer", d->name));
}
