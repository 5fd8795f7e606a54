/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/api/credentials/certificates.h"

#include <stdio.h>

#include "base/alloc.h"
#include "base/times.h"
#include "fleetd/api/request.h"
#include "pki/foreign.h"
#include "raftstore/registry/credentials.h"

/* In milliseconds of parsing. Ordinary certificates take a tenth of a millisecond each. */
static const struct budget_rate time_rate = {.burst = 200, .refill_ms = 2000};

/* An entry of api->certificates, by the credential's name. */
struct held {
    uint64_t since;                         /* Of the value that was read. */
    struct foreign_certificate certificate; /* All zero: the value is none. */
};

static void held_done(void *data)
{
    struct held *held = data;

    foreign_certificate_done(&held->certificate);
}

void api_certificates_forget(struct api *api)
{
    name_map_done(&api->certificates, held_done);
}

/* Returns false if the budget of time is spent. Then a later call reads the value. */
static bool read_value(struct api *api, const struct registry_credential *credential)
{
    const uint64_t begin_ms = api_now_ms(api);
    struct held *held;
    uint64_t end_ms;

    if (budget_ready_ms(&api->certificates_time, time_rate, 1) > begin_ms)
        return false;
    held = NAME_MAP_ENSURE(&api->certificates, credential->name, struct held);
    held->since = credential->since;
    foreign_certificate_read(credential->value, credential->size, &held->certificate);
    end_ms = api_now_ms(api);
    budget_charge(&api->certificates_time, time_rate, (uint32_t)(end_ms - begin_ms), end_ms);
    return true;
}

static void refresh(struct api *api)
{
    const struct registry *registry = api->backend.registry(api->data);
    _cleanup_(credential_list_done) struct credential_list all = {0};

    if (api->certificates_version == registry_version(registry))
        return;
    NAME_MAP_FOREACH (struct held, held, &api->certificates) {
        const struct registry_credential *credential = registry_credential(registry, name_map_name(held));

        if (!registry_credential_is_set(credential) || credential->since != held->since) {
            held_done(held);
            name_map_remove(&api->certificates, held);
        }
    }
    registry_list_credentials(registry, &all);
    for (size_t i = 0; i < all.count; i++)
        if (registry_credential_is_set(all.items[i]) &&
            name_map_get(&api->certificates, all.items[i]->name) == NULL && !read_value(api, all.items[i]))
            return;
    api->certificates_version = registry_version(registry);
}

static bool is_for_proxies(const char *credential)
{
    return str_has_prefix(credential, CERTIFICATE_ISSUED_PREFIX) ||
           str_has_prefix(credential, "publish.own.");
}

/* 0: the certificate has not begun, or is not for this name. */
static uint64_t end_for(const struct foreign_certificate *certificate, const char *name, uint64_t wall_ms)
{
    return certificate->has_key && certificate->begin_wall_ms <= wall_ms &&
                   foreign_certificate_covers(certificate, name)
               ? certificate->end_wall_ms
               : 0;
}

static uint64_t latest_end_ms(struct api *api, const char *name, const struct held *except)
{
    const uint64_t wall_ms = api_wall_ms(api);
    uint64_t end_ms = 0;

    NAME_MAP_FOREACH (const struct held, held, &api->certificates)
        if (held != except && held->certificate.end_wall_ms > end_ms && is_for_proxies(name_map_name(held)))
            end_ms = end_for(&held->certificate, name, wall_ms) ?: end_ms;
    return end_ms;
}

uint64_t api_certificate_end_ms(struct api *api, const char *name)
{
    refresh(api);
    return latest_end_ms(api, name, NULL);
}

void api_certificates_find_uncovered(struct api *api, const char *credential, const void *value, size_t size,
                                     struct strlist *ret)
{
    const struct registry_credential *table =
        registry_credential(api->backend.registry(api->data), CREDENTIAL_ROUTES);
    const uint64_t wall_ms = api_wall_ms(api);
    _cleanup_(foreign_certificate_done) struct foreign_certificate next = {0};
    _cleanup_(strlist_done) struct strlist routes = {0};
    _cleanup_(freep) char *text = NULL;
    const struct held *old;

    refresh(api);
    old = name_map_get(&api->certificates, credential);
    if (old == NULL || !is_for_proxies(credential) || !registry_credential_is_set(table) || table->size == 0)
        return;
    foreign_certificate_read(value, size, &next);
    text = xstrndup((const char *)table->value, table->size);
    strlist_add_split(&routes, text, '\n');
    for (size_t i = 0; i < routes.count; i++) {
        char name[256];

        if (sscanf(routes.items[i], "https %255s", name) == 1 &&
            end_for(&old->certificate, name, wall_ms) > wall_ms && end_for(&next, name, wall_ms) <= wall_ms &&
            !strlist_has(ret, name) && latest_end_ms(api, name, old) <= wall_ms)
            strlist_add(ret, name);
    }
}

void api_certificates_find_ending(struct api *api, char *ret, size_t size)
{
    const uint64_t wall_ms = api_wall_ms(api);
    _cleanup_(freep) char *end = NULL, *more = NULL;
    const struct held *first = NULL;
    size_t count = 0;

    refresh(api);
    NAME_MAP_FOREACH (const struct held, held, &api->certificates) {
        const uint64_t end_ms = held->certificate.end_wall_ms;

        if (end_ms == 0 || wall_ms < end_ms - (end_ms - held->certificate.begin_wall_ms) / 6)
            continue;
        count++;
        if (first == NULL || end_ms < first->certificate.end_wall_ms)
            first = held;
    }
    ret[0] = '\0';
    if (first == NULL)
        return;
    end = wall_format(first->certificate.end_wall_ms);
    more = count > 1 ? xasprintf(", and %zu more are near or past their end", count - 1) : xstrdup("");
    snprintf(ret, size, "the certificate in credential %s %s at %s%s", name_map_name(first),
             first->certificate.end_wall_ms > wall_ms ? "expires" : "expired", end, more);
}
