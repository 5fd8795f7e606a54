/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/api/unit_turns.h"

#include <errno.h>
#include <stdlib.h>

#include <utlist.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "protocol/decode.h"
#include "protocol/limits.h"

#define LARGE_REPLICAS 100u /* They take as long as a commit, so the wait costs little. */

/* A request's place in the queue of one unit. */
struct place {
    struct api_turn *turn;
    struct api_turn_queue *queue;
    struct place *prev, *next;
};

struct api_turn_queue {
    struct place *places; /* The first one's request is being decided or applied. */
};

struct api_turn {
    struct api *api;
    struct api_request *request; /* Valid until the turn has come. */
    struct place *places;
    /* The number of its units, and of those whose queue has another request first. */
    size_t count, ahead;
    Fleet__ApiRequest *message; /* While it waits; otherwise NULL. */
    size_t message_size;
    struct api_turn *prev, *next; /* In api->turns_due. */
};

/* A request has one place in a queue, or it would wait for itself. */
static void place_join(struct api_turn *turn, const char *unit)
{
    struct api_turn_queue *queue = NAME_MAP_ENSURE(&turn->api->turn_queues, unit, struct api_turn_queue);
    struct place *place = &turn->places[turn->count];

    if (queue->places != NULL && queue->places->prev->turn == turn)
        return;
    turn->count++;
    place->turn = turn;
    place->queue = queue;
    turn->ahead += queue->places != NULL;
    DL_APPEND(queue->places, place);
}

static void place_leave(struct place *place)
{
    struct api_turn_queue *queue = place->queue;
    struct api *api = place->turn->api;
    bool was_first = queue->places == place;

    DL_DELETE(queue->places, place);
    if (queue->places == NULL)
        name_map_remove(&api->turn_queues, queue);
    else if (was_first && --queue->places->turn->ahead == 0)
        DL_APPEND(api->turns_due, queue->places->turn);
}

/* The request does not wait any more. */
static void forget_message(struct api_turn *turn)
{
    decode_free(TAKE_PTR(turn->message));
    turn->api->turn_bytes -= turn->message_size;
    turn->message_size = 0;
}

static void keep_message(struct api_turn *turn, const Fleet__ApiRequest *message)
{
    turn->message = decode_copy(message);
    turn->message_size = fleet__api_request__get_packed_size(message);
    turn->api->turn_bytes += turn->message_size;
}

static bool is_large(const struct registry *registry, const struct strlist *units)
{
    size_t replicas = 0;

    for (size_t i = 0; i < units->count; i++) {
        const struct registry_unit *unit = registry_unit(registry, units->items[i]);

        replicas += unit != NULL ? unit->replicas.number_count : 0;
    }
    return replicas > LARGE_REPLICAS;
}

int api_turn_take(struct api_request *request, const Fleet__ApiRequest *message, const struct strlist *units)
{
    struct api *api = request->api;
    struct api_turn *turn = request->turn;

    if (turn != NULL)
        return 1;
    turn = request->turn = NEW0(struct api_turn);
    turn->api = api;
    turn->request = request;
    turn->places = xcalloc(units->count + 1, sizeof *turn->places);
    for (size_t i = 0; i < units->count; i++)
        place_join(turn, units->items[i]);
    if (is_large(api->backend.registry(api->data), units))
        place_join(turn, API_LARGE_TURN);
    if (turn->ahead == 0)
        return 1;
    if (api->turn_bytes > API_TURN_BYTES_MAX)
        return -ENOSPC;
    keep_message(turn, message);
    return 0;
}

bool api_turn_is_taken(const struct api *api, const char *name)
{
    return name_map_get(&api->turn_queues, name) != NULL;
}

bool api_turn_waits(const struct api_turn *turn)
{
    return turn != NULL && turn->message != NULL;
}

void api_turn_end(struct api_turn *turn)
{
    if (turn == NULL)
        return;
    if (turn->message != NULL && turn->ahead == 0)
        DL_DELETE(turn->api->turns_due, turn);
    forget_message(turn);
    for (size_t i = 0; i < turn->count; i++)
        place_leave(&turn->places[i]);
    free(turn->places);
    free(turn);
}

void api_turn_tick(struct api *api, api_turn_begin *begin)
{
    while (api->turns_due != NULL) {
        struct api_turn *turn = api->turns_due;
        Fleet__ApiRequest *message = TAKE_PTR(turn->message);

        DL_DELETE(api->turns_due, turn);
        forget_message(turn);
        begin(turn->request, message);
        decode_free(message);
    }
}

uint64_t api_turn_deadline_ms(const struct api *api)
{
    return api->turns_due != NULL ? 0 : UINT64_MAX;
}
