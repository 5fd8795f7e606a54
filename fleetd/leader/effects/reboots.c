/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/leader/effects/reboots.h"

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/log.h"
#include "base/times.h"
#include "fleetd/leader/effects/effects.h"
#include "fleetd/leader/state.h"
#include "fleetd/scheduler/reboots/queue.h"
#include "raftstore/registry/peers.h"

#define ORDER_MS 30000u /* The time for a host's answer. */
/* A voter answers several times a second. One that has been silent for this long may have just died. */
#define CURRENT_MS 1500u

/* ---- voters ---- */

struct heirs {
    uint64_t ids[RAFT_SERVERS_MAX];
    size_t count;
};

/* A voter that is still queued would have to hand leadership over again, so it comes second. */
static void find_heirs(const struct leader *leader, const struct voters_facts *facts, struct heirs *ret)
{
    struct heirs able = {0}, queued = {0};
    struct err err = {0};

    *ret = (struct heirs){0};
    if (voters_heirs(facts, 0, able.ids, &able.count, &err) < 0)
        return;
    for (size_t i = 0; i < able.count; i++) {
        const struct registry_reboot *reboot =
            peers_machine_of_server(store_registry(leader->store), able.ids[i])->reboot;

        if (reboot == NULL)
            ret->ids[ret->count++] = able.ids[i];
        else if (reboot->state == REBOOT_QUEUED || reboot->state == REBOOT_SETTLING)
            queued.ids[queued.count++] = able.ids[i];
    }
    if (ret->count == 0)
        *ret = queued;
}

static void describe_voters(const struct leader *leader, const struct voters_facts *facts,
                            struct reboot_consensus *ret)
{
    for (size_t i = 0; i < facts->server_count && ret->voter_count < REBOOT_VOTERS_MAX; i++) {
        const struct store_server *server = &facts->servers[i];
        const struct registry_machine *machine =
            peers_machine_of_server(store_registry(leader->store), server->id);

        if (server->role == SERVER_VOTER)
            ret->voters[ret->voter_count++] = (struct reboot_voter){
                .machine_id = machine != NULL ? machine->id : "",
                .is_current = machine != NULL && (server->id == facts->self ||
                                                  (server->caught_up && server->silent_ms < CURRENT_MS)),
            };
    }
}

/* ---- orders ---- */

struct order {
    struct leader *leader;
    char machine_id[MACHINE_ID_SIZE];
    uint64_t version;
};

static void on_answer(const Fleet__HostReply *reply, const char *why, void *data)
{
    _cleanup_(freep) struct order *order = data;
    enum reboot_answer answer = REBOOT_UNANSWERED;

    if (reply != NULL) {
        why = reply->error;
        answer = why[0] == '\0' ? REBOOT_ACCEPTED : reply->inhibited ? REBOOT_INHIBITED : REBOOT_REFUSED;
    }
    scheduler_reboot_answered(order->leader->scheduler, order->machine_id, order->version, answer, why);
}

static void send_order(struct leader *leader, const char *machine_id)
{
    const struct registry_reboot *reboot = registry_reboot(store_registry(leader->store), machine_id);
    Fleet__HostRequest request = FLEET__HOST_REQUEST__INIT;
    struct order *order = NEW0(struct order);
    struct err err = {0};

    *order = (struct order){.leader = leader, .version = reboot->version};
    memcpy(order->machine_id, reboot->machine_id, sizeof order->machine_id);
    request.question = FLEET__HOST_QUESTION__HOST_QUESTION_REBOOT;
    request.boot_id = reboot->boot_id;
    if (downlink_ask(leader->downlink, machine_id, &request, ORDER_MS, on_answer, order, &err) == 0)
        on_answer(NULL, err.text, order);
}

void leader_drive_reboots(struct leader *leader)
{
    const struct voters_facts *facts =
        registry_reboots_open(store_registry(leader->store)) > 0 ? voting_facts(leader->voting) : NULL;
    struct reboot_consensus consensus = {0};
    struct reboot_orders orders;
    struct effects effects = {0};
    struct heirs heirs;
    struct err err = {0};

    if (facts == NULL)
        return;
    find_heirs(leader, facts, &heirs);
    describe_voters(leader, facts, &consensus);
    consensus.leader = local_machine_member(leader->machine)->machine_id;
    consensus.has_heir = heirs.count > 0;
    consensus.is_changing = voting_is_busy(leader->voting);
    scheduler_drive_reboots(leader->scheduler, &consensus, now_ms(), &orders, &effects);
    for (size_t i = 0; i < orders.machine_ids.count; i++)
        send_order(leader, orders.machine_ids.items[i]);
    strlist_done(&orders.machine_ids);
    leader_carry_out(leader, &effects);
    if (orders.hand_over && voting_hand_over(leader->voting, heirs.ids, heirs.count, &err) >= 0)
        log_info("This host is transferring leadership: it is the next one to reboot");
}
