/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "units/prepare/rules.h"

#include "base/alloc.h"
#include "base/times.h"
#include "units/requirements.h"
#include "units/text.h"
#include <ctype.h>

#define SYSTEMD_NAME_MAX 255

const char *prepare_parse_command(struct requirements *r, const char *value)
{
    if (value[0] == '\0') {
        strlist_done(&r->prepare.commands);
        r->prepare.commands = (struct strlist){0};
        return NULL;
    }
    if (!isalnum((unsigned char)value[0]) && strchr("/%$\"'-+!@:|", value[0]) == NULL)
        return "expected a command, as in ExecStart=";
    if (r->prepare.commands.count >= PREPARE_COMMANDS_MAX)
        return "a unit has at most " TEXT_OF_VALUE(PREPARE_COMMANDS_MAX) " such commands";
    strlist_add(&r->prepare.commands, value);
    r->prepare.needed = true;
    return NULL;
}

const char *prepare_parse_timeout(struct requirements *r, const char *value)
{
    uint64_t ms = 0;

    r->prepare.timeout_ms = 0;
    if (value[0] == '\0')
        return NULL;
    if (duration_parse(value, &ms, NULL) < 0 || ms == 0 || ms > PREPARE_TIMEOUT_MAX_MS)
        return "expected a time span above 0, up to one day";
    r->prepare.timeout_ms = ms;
    return NULL;
}

uint64_t prepare_timeout_ms(const struct prepare_rules *rules)
{
    return rules->timeout_ms != 0 ? rules->timeout_ms : PREPARE_TIMEOUT_DEFAULT_MS;
}

char *prepare_helper_name(const char *prefix, const char *unit)
{
    char *name = xasprintf("%s%s%s", prefix, unit, str_has_suffix(unit, ".service") ? "" : ".service");
    char hash[UNIT_HASH_SIZE];

    if (strlen(name) <= SYSTEMD_NAME_MAX)
        return name;
    free(name);
    unit_hash(unit, strlen(unit), hash);
    return xasprintf("%s%s.service", prefix, hash);
}
