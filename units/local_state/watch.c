/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "units/local_state/watch.h"

#include <ctype.h>

#include "base/alloc.h"

char *state_watch_key(const char *name)
{
    char hash[UNIT_HASH_SIZE], *key;

    unit_hash(name, strlen(name), hash);
    key = xasprintf("%.64s-%.16s", name, hash);
    for (char *c = key; *c != '\0'; c++)
        if (!isalnum((unsigned char)*c))
            *c = '-';
    return key;
}
