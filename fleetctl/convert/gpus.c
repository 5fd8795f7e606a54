/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/convert/gpus.h"

#include "fleetctl/convert/access.h"
#include "fleetctl/convert/project.h"

#define GPU_CLASS "nvidia.com/gpu="

static void add_device(struct draft *d, const struct node *request, const char *name)
{
    const size_t first = name_set_count(&d->lines[IN_OWN]);

    draft_note(d, NOTE_WARNING, request->at, "%s " OPENS_MACHINE, request->key);
    draft_add_text(d, request->at, "AddDevice", name);
    access_mark(d, IN_OWN, first, request->at, request->key);
}

static void add_request(struct draft *d, struct node *request)
{
    struct project *p = d->project;
    const char *driver = node_get_text(p, request, "driver"), *count = node_get_text(p, request, "count");
    const bool is_cdi = streq(driver, "cdi");
    struct node *ids = node_get(p, request, "device_ids");

    NODE_FOREACH (capability, node_get(p, request, "capabilities"))
        continue; /* The CDI file decides which libraries the container gets. */
    if (is_cdi ? ids == NULL : driver[0] != '\0' && !streq(driver, "nvidia")) {
        draft_note(d, NOTE_BLOCKER, request->at,
                   "the driver %s names no device here: use \"driver: cdi\" with CDI names in device_ids",
                   driver);
        return;
    }
    NODE_FOREACH (id, ids)
        add_device(d, request, project_text(p, "%s%s", is_cdi ? "" : GPU_CLASS, node_text(p, id)));
    if (ids != NULL || streq(count, "0"))
        return;
    if (count[0] != '\0' && !matches_any(count, "all -1"))
        draft_note(d, NOTE_WARNING, request->at,
                   "count has no effect, so the container gets all GPUs of its machine: choose some with "
                   "device_ids");
    add_device(d, request, GPU_CLASS "all");
}

void gpus_add(struct draft *d)
{
    static const char *const paths[] = {"gpus", "deploy.resources.reservations.devices"};
    struct project *p = d->project;

    for (size_t i = 0; i < ARRAY_SIZE(paths); i++)
        NODE_FOREACH (request, node_get(p, d->node, paths[i]))
            if (request->kind == NODE_SCALAR && streq(request->text, "all"))
                add_device(d, request, GPU_CLASS "all");
            else if (node_expect(p, request, NODE_MAP))
                add_request(d, request);
}
