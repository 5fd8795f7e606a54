/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/machine/known_members.h"

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/log.h"
#include "fleetd/machine/state.h"

static void save(const struct local_machine *machine)
{
    struct err err = {0};
    int r = local_machine_save(machine, &err);

    if (r < 0) /* The list in memory holds for as long as this process lives. */
        log_warn("%s", err_text(&err, r));
}

static bool set_list(struct strlist *list, const struct strlist *to)
{
    if (to->count == 0 || strlist_has_same(list, to))
        return false;
    strlist_copy(list, to);
    return true;
}

bool known_members_are(const struct local_machine *machine, const struct strlist *addresses)
{
    return strlist_has_same(&machine->member.peers, addresses);
}

bool known_members_set(struct local_machine *machine, const struct strlist *addresses)
{
    if (!set_list(&machine->member.peers, addresses))
        return false;
    save(machine);
    return true;
}

/* ---- keepers ---- */

void known_members_set_keepers(struct local_machine *machine, const struct strlist *machine_ids,
                               const struct strlist *keys)
{
    const bool has_other_keys = set_list(&machine->member.keeper_keys, keys);

    if (set_list(&machine->member.keepers, machine_ids) || has_other_keys)
        save(machine);
}

char *known_members_format_key(const char *machine_id, const uint8_t key[FINGERPRINT_SIZE])
{
    char hex[2 * FINGERPRINT_SIZE + 1];

    id_to_hex(key, FINGERPRINT_SIZE, hex);
    return xasprintf("%s:%s", machine_id, hex);
}

const char *known_members_find_key(const struct local_machine *machine, const char *machine_id)
{
    const struct strlist *keys = &machine->member.keeper_keys;

    for (size_t i = 0; i < keys->count; i++)
        if (str_has_prefix(keys->items[i], machine_id))
            return keys->items[i];
    return NULL;
}

bool known_members_is_keeper(const struct local_machine *machine, const char *machine_id,
                             const uint8_t key[FINGERPRINT_SIZE])
{
    const char *saved = known_members_find_key(machine, machine_id);
    _cleanup_(freep) char *shown = known_members_format_key(machine_id, key);

    return strlist_has(&machine->member.keepers, machine_id) && (saved == NULL || streq(saved, shown));
}

/* ---- whom to ask ---- */

static void add_once(struct strlist *list, const char *item)
{
    if (!strlist_has(list, item))
        strlist_add(list, item);
}

void known_members_to_ask(const struct local_machine *machine, bool also_configured, struct strlist *ret)
{
    const struct strlist *peers = &machine->member.peers;
    const struct config *config = machine->config;

    for (size_t i = 0; i < peers->count; i++)
        add_once(ret, peers->items[i]);
    for (size_t i = 0; i < config->moved_to.count; i++)
        if (strlist_has(peers, config->moved_from.items[i]))
            add_once(ret, config->moved_to.items[i]);
    for (size_t i = 0; i < config->join.count && also_configured; i++)
        add_once(ret, config->join.items[i]);
}
