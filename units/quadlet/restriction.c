/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "units/quadlet/restriction.h"

#include <errno.h>

#include "base/alloc.h"
#include "units/notation.h"
#include "units/quadlet/flags.h"
#include "units/quadlet/quadlet.h"

#define NAME_DIGITS 8u /* An interface's name has no room for more. */

char *restriction_name(const char *prefix, const char *unit)
{
    static const char alphabet[] = "0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ";
    char hash[UNIT_HASH_SIZE], digits[NAME_DIGITS + 1] = "";
    uint64_t number;

    unit_hash(unit, strlen(unit), hash);
    hash[2 * sizeof number] = '\0';
    number = strtoull(hash, NULL, 16);
    for (size_t i = 0; i < NAME_DIGITS; i++, number /= strlen(alphabet))
        digits[i] = alphabet[number % strlen(alphabet)];
    return xasprintf("%s%s", prefix, digits);
}

/* 'flag' is "NAME=VALUE". */
static bool chooses_network(const char *flag)
{
    static const char *const names[] = {"ip", "ip6", "network", "pod", "pod-id-file"};
    _cleanup_(freep) char *name = xstrndup(flag, strcspn(flag, "="));
    const char *value = flag + strlen(name) + 1;

    return STR_INDEX(names, name) >= 0 || (streq(name, "infra") && !xfleet_is_true(value)) ||
           (streq(name, "share") && value[0] != '+' && strstr(value, "net") == NULL);
}

/* The first setting that chooses a network, or may do so; NULL: there is none. The caller owns it. */
static char *find_own_network(const struct unit_file *file, const char *section)
{
    static const char *const options[] = {"Network", "IP", "IP6"};
    _cleanup_(strlist_done) struct strlist words = {0}, flags = {0};

    for (size_t i = 0; i < ARRAY_SIZE(options); i++) {
        _cleanup_(freep) char *value = quadlet_last(file, section, options[i]);

        if (value[0] != '\0')
            return xasprintf("%s=%.100s", options[i], value);
    }
    quadlet_list(file, section, "PodmanArgs", &words);
    for (size_t i = 0; i < words.count; i++) {
        if (words.items[i][0] != '-') /* A variable may stand for any flags. */
            return xasprintf("PodmanArgs=%.100s", words.items[i]);
        i += quadlet_read_flag(words.items[i], i + 1 < words.count ? words.items[i + 1] : "", &flags);
    }
    for (size_t i = 0; i < flags.count; i++)
        if (chooses_network(flags.items[i]))
            return xasprintf("PodmanArgs=--%.100s", flags.items[i]);
    return NULL;
}

static int check_network(const struct unit_file *file, const char *section, const char *whose,
                         struct err *err)
{
    _cleanup_(freep) char *setting = find_own_network(file, section);

    if (setting == NULL)
        return 0;
    return notation_refuse(
        file->notation, err,
        "%s`RestrictServices=yes` cannot be used with %s, because fleet must choose the network: "
        "remove one of the two",
        whose, setting);
}

int restriction_check(const struct unit_file *file, const struct requirements *r, struct err *err)
{
    if (!r->service.is_restricted)
        return 0;
    if (r->quadlet == NULL)
        return err_set(err, -EINVAL,
                       "RestrictServices=yes works only for a container or pod: remove it, or use "
                       "IPAddressDeny= in [Service]");
    if (quadlet_pod(r->quadlet) != NULL)
        return err_set(err, -EINVAL,
                       "a container in a pod has the network of the pod: move RestrictServices= to %s",
                       quadlet_pod(r->quadlet)->file);
    return check_network(file, quadlet_section(r->quadlet->kind), "", err);
}

int restriction_check_member(const struct unit_file *file, struct err *err)
{
    return check_network(file, "Container", "its pod's ", err);
}
