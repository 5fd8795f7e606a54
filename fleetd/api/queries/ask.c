/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/api/queries/ask.h"

#include <errno.h>
#include <stdlib.h>

#include "base/alloc.h"

struct api_ask {
    const struct api *api;
    uint64_t id; /* The backend's. */
    struct quota_claim claim;
    api_host_done *done;
    void *data;
};

static void ask_free(struct api_ask *ask)
{
    quota_release(&ask->claim);
    free(ask);
}

static void on_reply(const Fleet__HostReply *reply, const char *why, void *data)
{
    const struct api_ask ask = *(struct api_ask *)data;

    ask_free(data);
    ask.done(reply, why, ask.data);
}

int api_ask(struct api_request *request, const char *machine_id, Fleet__HostRequest *query,
            uint64_t timeout_ms, api_host_done *done, void *data, struct api_ask **ret, struct err *err)
{
    struct api *api = request->api;
    struct api_ask *ask = NEW0(struct api_ask);
    int r;

    *ask = (struct api_ask){.api = api, .done = done, .data = data};
    r = quota_take(&api->quota, QUOTA_HOST_QUERIES, machine_id, &request->client, 1, &ask->claim, err);
    if (r >= 0)
        ask->id = api->backend.ask(machine_id, query, timeout_ms, on_reply, ask, err, api->data);
    if (ask->id == 0) {
        ask_free(ask);
        return r < 0 ? r : -EIO;
    }
    *ret = ask;
    return 0;
}

void api_ask_cancel(struct api_ask *ask)
{
    if (ask == NULL)
        return;
    ask->api->backend.ask_cancel(ask->id, ask->api->data);
    ask_free(ask);
}
