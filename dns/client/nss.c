/* SPDX-License-Identifier: Apache-2.0 */
/* libnss_fleet.so.2 lets all programs that use glibc find the names of services, on hosts without
 * systemd-resolved (docs/guide/service-discovery.md). glibc calls it for each name, in each program, so:
 *
 * - A name that is not ours costs one small file, and the answer is UNAVAIL: glibc asks the next source.
 * - A name that is ours is never asked elsewhere: with "fleet [!UNAVAIL=return] dns" it does not reach the
 * Internet, also while fleet-dns does not run.
 * - Nothing may abort, print, or keep a state. */
#include <config.h>

#include <errno.h>
#include <netdb.h>
#include <netinet/in.h>
#include <nss.h>
#include <stdalign.h>
#include <stdlib.h>
#include <string.h>

#include "dns/client/lookup.h"

/* All other functions are hidden from the program. */
#pragma GCC visibility push(default)
enum nss_status _nss_fleet_gethostbyname4_r(const char *name, struct gaih_addrtuple **pat, char *buffer,
                                            size_t size, int *errnop, int *h_errnop, int32_t *ttlp);
enum nss_status _nss_fleet_gethostbyname3_r(const char *name, int family, struct hostent *host, char *buffer,
                                            size_t size, int *errnop, int *h_errnop, int32_t *ttlp,
                                            char **canonp);
enum nss_status _nss_fleet_gethostbyname2_r(const char *name, int family, struct hostent *host, char *buffer,
                                            size_t size, int *errnop, int *h_errnop);
enum nss_status _nss_fleet_gethostbyname_r(const char *name, struct hostent *host, char *buffer, size_t size,
                                           int *errnop, int *h_errnop);
#pragma GCC visibility pop

/* Parts of the caller's buffer. */
struct room {
    char *at;
    size_t left;
};

/* NULL: there is no room. */
static void *take(struct room *room, size_t size)
{
    size_t skip = -(uintptr_t)room->at % alignof(max_align_t);
    char *taken = room->at + skip;

    if (room->left < skip || room->left - skip < size)
        return NULL;
    room->at = taken + size;
    room->left -= skip + size;
    return taken;
}

static enum nss_status refuse(int r, int *errnop, int *h_errnop)
{
    switch (r) {
    case -EXDEV:
        *errnop = ENOENT;
        *h_errnop = HOST_NOT_FOUND;
        return NSS_STATUS_UNAVAIL;
    case -ENOENT:
        *errnop = ENOENT;
        *h_errnop = HOST_NOT_FOUND;
        return NSS_STATUS_NOTFOUND;
    case -ENODATA:
        *errnop = ENOENT;
        *h_errnop = NO_DATA;
        return NSS_STATUS_NOTFOUND;
    case -ERANGE: /* glibc tries again with a larger buffer. */
        *errnop = ERANGE;
        *h_errnop = NETDB_INTERNAL;
        return NSS_STATUS_TRYAGAIN;
    default:
        *errnop = EAGAIN;
        *h_errnop = TRY_AGAIN;
        return NSS_STATUS_TRYAGAIN;
    }
}

static int look_up(const char *name, int family, struct lookup_address **ret, size_t *ret_count)
{
    struct names_conf conf;

    names_conf_read(NAMES_CONF, &conf);
    return lookup_is_ours(&conf, name) ? lookup_addresses(&conf, name, family, ret, ret_count) : -EXDEV;
}

static int fill_tuples(const char *name, const struct lookup_address *found, size_t count, struct room room,
                       struct gaih_addrtuple **pat)
{
    struct gaih_addrtuple *tuples = take(&room, count * sizeof *tuples);
    char *own_name = take(&room, strlen(name) + 1);

    if (tuples == NULL || own_name == NULL)
        return -ERANGE;
    strcpy(own_name, name);
    for (size_t i = 0; i < count; i++) {
        tuples[i] = (struct gaih_addrtuple){
            .next = i + 1 < count ? &tuples[i + 1] : NULL, .name = own_name, .family = found[i].family};
        memcpy(tuples[i].addr, found[i].bytes, sizeof tuples[i].addr);
    }
    if (*pat != NULL) /* nscd has a place for the first one. */
        **pat = tuples[0];
    else
        *pat = tuples;
    return 0;
}

enum nss_status _nss_fleet_gethostbyname4_r(const char *name, struct gaih_addrtuple **pat, char *buffer,
                                            size_t size, int *errnop, int *h_errnop, int32_t *ttlp)
{
    struct lookup_address *found = NULL;
    size_t count = 0;
    int r = look_up(name, AF_UNSPEC, &found, &count);

    if (r >= 0)
        r = fill_tuples(name, found, count, (struct room){buffer, size}, pat);
    free(found);
    if (r < 0)
        return refuse(r, errnop, h_errnop);
    if (ttlp != NULL)
        *ttlp = 0;
    return NSS_STATUS_SUCCESS;
}

static int fill_host(const char *name, int family, const struct lookup_address *found, size_t count,
                     struct room room, struct hostent *host)
{
    size_t size = family == AF_INET ? sizeof(struct in_addr) : sizeof(struct in6_addr);
    char **list = take(&room, (count + 2) * sizeof *list), *bytes = take(&room, count * size),
         *own_name = take(&room, strlen(name) + 1);

    if (list == NULL || bytes == NULL || own_name == NULL)
        return -ERANGE;
    strcpy(own_name, name);
    for (size_t i = 0; i < count; i++)
        list[i] = memcpy(bytes + i * size, found[i].bytes, size);
    list[count] = list[count + 1] = NULL; /* The second one ends the empty list of other names. */
    *host = (struct hostent){.h_name = own_name,
                             .h_aliases = &list[count + 1],
                             .h_addrtype = family,
                             .h_length = (int)size,
                             .h_addr_list = list};
    return 0;
}

enum nss_status _nss_fleet_gethostbyname3_r(const char *name, int family, struct hostent *host, char *buffer,
                                            size_t size, int *errnop, int *h_errnop, int32_t *ttlp,
                                            char **canonp)
{
    struct lookup_address *found = NULL;
    size_t count = 0;
    int r = family == AF_INET || family == AF_INET6 ? look_up(name, family, &found, &count) : -EXDEV;

    if (r >= 0)
        r = fill_host(name, family, found, count, (struct room){buffer, size}, host);
    free(found);
    if (r < 0)
        return refuse(r, errnop, h_errnop);
    if (ttlp != NULL)
        *ttlp = 0;
    if (canonp != NULL)
        *canonp = host->h_name;
    return NSS_STATUS_SUCCESS;
}

enum nss_status _nss_fleet_gethostbyname2_r(const char *name, int family, struct hostent *host, char *buffer,
                                            size_t size, int *errnop, int *h_errnop)
{
    return _nss_fleet_gethostbyname3_r(name, family, host, buffer, size, errnop, h_errnop, NULL, NULL);
}

enum nss_status _nss_fleet_gethostbyname_r(const char *name, struct hostent *host, char *buffer, size_t size,
                                           int *errnop, int *h_errnop)
{
    return _nss_fleet_gethostbyname2_r(name, AF_INET, host, buffer, size, errnop, h_errnop);
}
