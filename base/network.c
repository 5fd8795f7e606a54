/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "base/network.h"

#include <arpa/inet.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/hostname.h"
#include "base/parse.h"

static unsigned bits_of(int family)
{
    return family == AF_INET ? 32 : 128;
}

static bool has_bits_behind(const uint8_t *bytes, unsigned prefix, unsigned bits)
{
    for (unsigned i = prefix; i < bits; i++)
        if (bytes[i / 8] & (0x80u >> i % 8))
            return true;
    return false;
}

int network_parse(const char *text, struct network *ret, struct err *err)
{
    const char *slash = strchr(text, '/');
    _cleanup_(freep) char *address = slash != NULL ? xstrndup(text, (size_t)(slash - text)) : NULL;

    *ret = (struct network){0};
    if (address != NULL && inet_pton(AF_INET, address, ret->bytes) == 1)
        ret->family = AF_INET;
    else if (address != NULL && inet_pton(AF_INET6, address, ret->bytes) == 1)
        ret->family = AF_INET6;
    if (ret->family == 0 || parse_unsigned(slash + 1, 0, bits_of(ret->family), &ret->prefix) < 0)
        return err_set(err, -EINVAL, "\"%.64s\" is not a network such as 10.96.0.0/16", text);
    if (has_bits_behind(ret->bytes, ret->prefix, bits_of(ret->family)))
        return err_set(err, -EINVAL, "\"%.64s\" is a host address, not a network address", text);
    return 0;
}

char *network_format(const struct network *network)
{
    char text[INET6_ADDRSTRLEN];

    return xasprintf("%s/%u", inet_ntop(network->family, network->bytes, text, sizeof text), network->prefix);
}

bool network_overlaps(const struct network *a, const struct network *b)
{
    for (unsigned i = 0; i < a->prefix && i < b->prefix; i++)
        if ((a->bytes[i / 8] ^ b->bytes[i / 8]) & (0x80u >> i % 8))
            return false;
    return a->family == b->family;
}

bool network_has(const struct network *network, const char *address)
{
    struct network host = {.family = network->family, .prefix = bits_of(network->family)};

    return host.family != 0 && inet_pton(host.family, address, host.bytes) == 1 &&
           network_overlaps(network, &host);
}

char *network_find(const struct network *network, const char *address, const char *host_port)
{
    _cleanup_(freep) char *host = hostname_of_address(host_port);

    if (network_has(network, address))
        return xstrdup(address);
    return network_has(network, host) ? TAKE_PTR(host) : NULL;
}

/* Whether a private range has the address, and is at least as large as a network with this prefix. */
static bool is_private(const char *address, unsigned prefix)
{
    /* RFC 1918, 6598, 2544 and 4193. */
    static const char *const ranges[] = {"10.0.0.0/8",    "172.16.0.0/12", "192.168.0.0/16",
                                         "100.64.0.0/10", "198.18.0.0/15", "fc00::/7"};
    struct network range;

    for (size_t i = 0; i < ARRAY_SIZE(ranges); i++)
        if (network_parse(ranges[i], &range, NULL) == 0 && range.prefix <= prefix &&
            network_has(&range, address))
            return true;
    return false;
}

bool network_is_private(const struct network *network)
{
    _cleanup_(freep) char *first = network_address(network, 0);

    return is_private(first, network->prefix);
}

bool network_address_is_private(const char *address)
{
    return is_private(address, bits_of(AF_INET6));
}

char *network_address_normalize(const char *address)
{
    struct in6_addr bytes;
    char text[INET6_ADDRSTRLEN];

    return xstrdup(inet_pton(AF_INET6, address, &bytes) == 1 ? inet_ntop(AF_INET6, &bytes, text, sizeof text)
                                                             : address);
}

enum address_scope network_address_scope(const char *address)
{
    /* RFC 6890. The first match counts. */
    static const struct {
        struct network range;
        enum address_scope scope;
    } ranges[] = {
        {{AF_INET, 8, {127}}, ADDRESS_LOOPBACK},
        {{AF_INET, 8, {0}}, ADDRESS_NO_HOST},
        {{AF_INET, 16, {169, 254}}, ADDRESS_NO_HOST},
        {{AF_INET, 4, {224}}, ADDRESS_NO_HOST},
        {{AF_INET, 32, {255, 255, 255, 255}}, ADDRESS_NO_HOST},
        {{AF_INET, 0, {0}}, ADDRESS_HOST},
        {{AF_INET6, 128, {[15] = 1}}, ADDRESS_LOOPBACK},
        {{AF_INET6, 80, {0}}, ADDRESS_NO_HOST},
        {{AF_INET6, 10, {0xfe, 0x80}}, ADDRESS_NO_HOST},
        {{AF_INET6, 8, {0xff}}, ADDRESS_NO_HOST},
        {{AF_INET6, 0, {0}}, ADDRESS_HOST},
    };

    for (size_t i = 0; i < ARRAY_SIZE(ranges); i++)
        if (network_has(&ranges[i].range, address))
            return ranges[i].scope;
    return ADDRESS_NO_HOST;
}

uint32_t network_size(const struct network *network)
{
    const unsigned free_bits = network->family != 0 ? bits_of(network->family) - network->prefix : 0;

    return free_bits < 32 ? 1u << free_bits : UINT32_MAX;
}

char *network_address(const struct network *network, uint32_t index)
{
    const unsigned size = bits_of(network->family) / 8;
    char text[INET6_ADDRSTRLEN];
    uint8_t bytes[16];

    memcpy(bytes, network->bytes, sizeof bytes);
    for (unsigned i = 0; i < 4; i++)
        bytes[size - 1 - i] |= (uint8_t)(index >> 8 * i);
    return xstrdup(inet_ntop(network->family, bytes, text, sizeof text));
}
