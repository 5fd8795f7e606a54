/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "base/socket_table.h"

#include <arpa/inet.h>
#include <inttypes.h>
#include <netinet/tcp.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"

/* An address consists of one or four numbers in the host's byte order. */
static struct in6_addr read_address(const char *digits)
{
    struct in6_addr address = {.s6_addr32[2] = htonl(0xffff)};
    const size_t count = strlen(digits) / 8;

    for (size_t i = 0; i < count; i++) {
        char word[9] = "";

        memcpy(word, digits + 8 * i, 8);
        address.s6_addr32[4 - count + i] = (uint32_t)strtoul(word, NULL, 16);
    }
    return address;
}

bool socket_table_next(FILE *table, struct socket_row *ret)
{
    char line[512], address[33], port[5], peer[33], peer_port[5], state[3], inode[21];

    while (table != NULL && fgets(line, sizeof line, table) != NULL) {
        if (sscanf(line, "%*s %32[0-9A-F]:%4s %32[0-9A-F]:%4s %2s %*s %*s %*s %*s %*s %20s", address, port,
                   peer, peer_port, state, inode) != 6)
            continue;
        *ret = (struct socket_row){.address = read_address(address),
                                   .peer = read_address(peer),
                                   .port = (unsigned)strtoul(port, NULL, 16),
                                   .peer_port = (unsigned)strtoul(peer_port, NULL, 16),
                                   .listens = strtoul(state, NULL, 16) == TCP_LISTEN,
                                   .is_connected = strtoul(state, NULL, 16) == TCP_ESTABLISHED,
                                   .inode = strtoull(inode, NULL, 10)};
        return true;
    }
    return false;
}

bool socket_address_parse(const char *text, struct in6_addr *ret)
{
    *ret = (struct in6_addr){.s6_addr32[2] = htonl(0xffff)};
    return inet_pton(AF_INET, text, &ret->s6_addr32[3]) == 1 || inet_pton(AF_INET6, text, ret) == 1;
}

bool socket_row_is_loopback(const struct socket_row *row)
{
    return IN6_IS_ADDR_LOOPBACK(&row->address) ||
           (IN6_IS_ADDR_V4MAPPED(&row->address) && row->address.s6_addr[12] == IN_LOOPBACKNET);
}

void socket_table_add_listeners(pid_t pid, struct strlist *to)
{
    static const char *const names[] = {"tcp", "tcp6"};

    for (size_t i = 0; i < ARRAY_SIZE(names); i++) {
        _cleanup_(freep) char *path = xasprintf("/proc/%d/net/%s", (int)pid, names[i]);
        _cleanup_(fclosep) FILE *table = fopen(path, "re");
        struct socket_row row;

        while (socket_table_next(table, &row) && row.listens)
            if (!socket_row_is_loopback(&row))
                strlist_take(to, xasprintf("socket:[%" PRIu64 "]", row.inode));
    }
}
