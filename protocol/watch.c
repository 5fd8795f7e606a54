/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "protocol/watch.h"

#include <arpa/inet.h>
#include <string.h>

#include "base/str.h"
#include "protocol/limits.h"

#define LABEL_SIZE_MAX 63u
#define MACHINE_SUFFIX ".machine"

static bool is_service(const char *name, size_t size)
{
    return size > 0 && size <= LABEL_SIZE_MAX &&
           strspn(name, "abcdefghijklmnopqrstuvwxyz0123456789-_") == size;
}

static bool is_machine(const char *name, size_t size)
{
    const size_t suffix_size = strlen(MACHINE_SUFFIX);

    for (size_t i = 0; i < size; i++)
        if (name[i] <= ' ' || name[i] > '~')
            return false;
    return size > suffix_size && size <= WATCHED_NAME_MAX && streq(name + size - suffix_size, MACHINE_SUFFIX);
}

bool watch_name_is_valid(const char *name)
{
    const size_t size = strlen(name);
    struct in6_addr address;

    return is_service(name, size) || is_machine(name, size) || inet_pton(AF_INET, name, &address) == 1 ||
           inet_pton(AF_INET6, name, &address) == 1;
}

static size_t at_most(size_t count, size_t max)
{
    return count < max ? count : max;
}

void watch_send_pieces(const Fleet__WatchServices *message,
                       void (*send)(Fleet__WatchServices *piece, void *data), void *data)
{
    size_t removed = 0, added = 0;

    do { /* The removed names come first, as they do for the receiver of a whole message. */
        Fleet__WatchServices piece = *message;

        piece.n_removed = at_most(message->n_removed - removed, WATCH_PIECE_NAMES);
        piece.removed = piece.n_removed > 0 ? message->removed + removed : NULL;
        piece.n_added = at_most(message->n_added - added, WATCH_PIECE_NAMES - piece.n_removed);
        piece.added = piece.n_added > 0 ? message->added + added : NULL;
        removed += piece.n_removed;
        added += piece.n_added;
        send(&piece, data);
    } while (removed < message->n_removed || added < message->n_added);
}
