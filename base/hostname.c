/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "base/hostname.h"

#include <arpa/inet.h>
#include <ctype.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/utf8.h"

#define NAME_CHARS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-."

static bool is_mark(char c)
{
    return c == '-' || c == '.';
}

void hostname_clean(char *name)
{
    const char *p = name, *end = name + strlen(name);
    bool replaced = false;
    char *to = name;
    uint32_t rune;

    for (size_t size; p < end && to < name + HOSTNAME_BYTES_MAX; p += size) {
        const bool good = strchr(NAME_CHARS, *p) != NULL;
        const char c = good ? *p : '-';

        size = utf8_rune(p, end, &rune);
        replaced = replaced || !good;
        if (to > name || !is_mark(c))
            *to++ = c;
    }
    while (replaced && to > name && is_mark(to[-1]))
        to--;
    *to = '\0';
}

bool hostname_or_address(const char *text)
{
    const size_t size = strlen(text);
    struct in6_addr ip;

    return inet_pton(AF_INET6, text, &ip) == 1 ||
           (size > 0 && size <= HOSTNAME_BYTES_MAX && !is_mark(text[0]) && strspn(text, NAME_CHARS) == size);
}

char *hostname_machine_name(const char *hostname)
{
    const int size = (int)strcspn(hostname, ".");
    char *name = size > 0 ? xasprintf("%.*s" MACHINE_NAMES, size, hostname) : NULL;

    for (char *c = name; c != NULL && *c != '\0'; c++)
        *c = (char)tolower((unsigned char)*c);
    return name;
}

bool hostname_shares_machine_name(const char *a, const char *b)
{
    _cleanup_(freep) char *name_a = hostname_machine_name(a), *name_b = hostname_machine_name(b);

    return name_a != NULL && name_b != NULL && strcmp(name_a, name_b) == 0;
}

char *hostname_of_address(const char *address)
{
    const char *colon = strrchr(address, ':');
    size_t size = colon != NULL ? (size_t)(colon - address) : strlen(address);

    if (size >= 2 && address[0] == '[' && address[size - 1] == ']')
        return xstrndup(address + 1, size - 2);
    return xstrndup(address, size);
}
