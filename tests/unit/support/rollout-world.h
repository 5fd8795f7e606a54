/* SPDX-License-Identifier: Apache-2.0 */
/* The template web@.service with three replicas, for tests of rollouts in the scheduler's world. */
#pragma once

#include "tests/unit/support/scheduler-world.h"

#define WEB      "web@.service"
#define REPLICAS "[X-Fleet]\nReplicas=3\nUpdateWatchSec=5\n"
#define FIRST    PLAIN REPLICAS
#define SECOND   OTHER REPLICAS

/* The cluster has the newest feature level. */
void raise_level(struct world *w);
/* Every machine has carried out all that it was told, and reports these units as 'state'. */
void all_report(struct world *w, const char *state);
const struct registry_revision *newest(const struct world *w);
/* How many replicas have the newest content. */
size_t count_updated(const struct world *w);
/* Three healthy replicas on "a", "b" and "c". */
void three_replicas(struct world *w, const char *text);
