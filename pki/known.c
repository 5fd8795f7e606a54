/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "pki/known.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"

#define KNOWN_MAX 32u

struct pki_known {
    pthread_mutex_t mutex;
    struct known_chain {
        struct pki_blob blobs[PKI_CHAIN_MAX];
        size_t count;
        uint64_t from_ms, until_ms;
        struct pki_info info;
    } chains[KNOWN_MAX];
    size_t next; /* The oldest one. */
};

struct pki_known *pki_known_new(void)
{
    struct pki_known *known = NEW0(struct pki_known);

    pthread_mutex_init(&known->mutex, NULL);
    return known;
}

void pki_known_free(struct pki_known *known)
{
    if (known == NULL)
        return;
    for (size_t i = 0; i < KNOWN_MAX; i++)
        pki_blobs_done(known->chains[i].blobs, known->chains[i].count);
    pthread_mutex_destroy(&known->mutex);
    free(known);
}

void pki_known_add(struct pki_known *known, const struct pki_blob *chain, size_t count, uint64_t from_ms,
                   uint64_t until_ms, const struct pki_info *info)
{
    struct known_chain *entry;

    pthread_mutex_lock(&known->mutex);
    entry = &known->chains[known->next];
    known->next = (known->next + 1) % KNOWN_MAX;
    pki_blobs_done(entry->blobs, entry->count);
    *entry = (struct known_chain){.count = count, .from_ms = from_ms, .until_ms = until_ms, .info = *info};
    for (size_t i = 0; i < count; i++)
        entry->blobs[i] = (struct pki_blob){xmemdup(chain[i].data, chain[i].size), chain[i].size};
    pthread_mutex_unlock(&known->mutex);
}

static bool has_chain(const struct known_chain *entry, const struct pki_blob *chain, size_t count)
{
    if (entry->count != count)
        return false;
    for (size_t i = 0; i < count; i++)
        if (entry->blobs[i].size != chain[i].size ||
            memcmp(entry->blobs[i].data, chain[i].data, chain[i].size) != 0)
            return false;
    return true;
}

bool pki_known_find(struct pki_known *known, const struct pki_blob *chain, size_t count, uint64_t now_ms,
                    struct pki_info *ret)
{
    bool is_found = false;

    pthread_mutex_lock(&known->mutex);
    for (size_t i = 0; i < KNOWN_MAX && !is_found; i++) {
        const struct known_chain *entry = &known->chains[i];

        is_found = now_ms >= entry->from_ms && now_ms < entry->until_ms && has_chain(entry, chain, count);
        if (is_found)
            *ret = entry->info;
    }
    pthread_mutex_unlock(&known->mutex);
    return is_found;
}
