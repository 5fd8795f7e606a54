/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "dns/listeners.h"

#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/log.h"
#include "base/str.h"
#include "dns/client/names_conf.h"
#include "dns/sockets.h"
#include "dns/tcp.h"
#include "dns/udp.h"

#define ADDRESSES_MAX 17u /* Those of dns_listen, and NAMES_SAFE_PORT. */
#define RETRY_MS      2000u

struct address {
    struct sockaddr_storage address;
    socklen_t size; /* 0: this place is free. */
    struct udp *udp;
    struct tcp *tcp;
};

struct dns_listeners {
    uv_loop_t *loop;
    const char *conf_path;
    struct resolver *resolver;
    struct address addresses[ADDRESSES_MAX];
    uv_fs_event_t watch; /* The directory: the file is replaced. */
    bool watches;
    uv_timer_t retry;
    char logged[ERR_TEXT_MAX]; /* The last error, so that it is not repeated. */
};

static void close_address(struct address *address)
{
    if (address->udp != NULL) {
        sockets_forget(&address->address, SOCK_DGRAM);
        udp_close(address->udp);
    }
    if (address->tcp != NULL) {
        sockets_forget(&address->address, SOCK_STREAM);
        tcp_close(address->tcp);
    }
    *address = (struct address){0};
}

/* Opens what is not open yet. */
static int open_address(struct dns_listeners *l, struct address *address, struct err *err)
{
    int fd;

    if (address->udp == NULL) {
        fd = sockets_open(&address->address, address->size, SOCK_DGRAM, err);
        if (fd < 0)
            return fd;
        address->udp = udp_new(l->loop, fd, l->resolver);
    }
    if (address->tcp == NULL) {
        fd = sockets_open(&address->address, address->size, SOCK_STREAM, err);
        if (fd < 0)
            return fd;
        address->tcp = tcp_new(l->loop, fd, l->resolver);
    }
    return 0;
}

static bool is_wanted(const struct names_conf *conf, const struct address *address)
{
    struct sockaddr_storage wanted;
    socklen_t size;

    for (unsigned i = 0; (size = names_conf_address(conf, i, &wanted)) > 0; i++)
        if (size == address->size && memcmp(&wanted, &address->address, size) == 0)
            return true;
    return false;
}

static struct address *place_of(struct dns_listeners *l, const struct sockaddr_storage *wanted,
                                socklen_t size)
{
    struct address *free_place = NULL;

    for (size_t i = 0; i < ADDRESSES_MAX; i++) {
        if (l->addresses[i].size == size && memcmp(&l->addresses[i].address, wanted, size) == 0)
            return &l->addresses[i];
        if (l->addresses[i].size == 0 && free_place == NULL)
            free_place = &l->addresses[i];
    }
    return free_place;
}

/* Returns false if an address could not be opened. */
static bool follow(struct dns_listeners *l)
{
    struct names_conf conf;
    struct sockaddr_storage wanted;
    struct err err = {0};
    socklen_t size;
    bool all = true;

    names_conf_read(l->conf_path, &conf);
    for (size_t i = 0; i < ADDRESSES_MAX; i++)
        if (l->addresses[i].size > 0 && !is_wanted(&conf, &l->addresses[i]))
            close_address(&l->addresses[i]);
    for (unsigned i = 0; (size = names_conf_address(&conf, i, &wanted)) > 0; i++) {
        struct address *address = place_of(l, &wanted, size);

        if (address == NULL)
            break;
        address->address = wanted;
        address->size = size;
        all = open_address(l, address, &err) >= 0 && all;
    }
    if (!all && !streq(err.text, l->logged))
        log_error("%s. Retrying", err.text);
    strcpy(l->logged, all ? "" : err.text);
    return all;
}

static void on_change(uv_fs_event_t *watch, const char *file, int events, int status);

static void try_again(uv_timer_t *timer)
{
    struct dns_listeners *l = CONTAINER_OF(timer, struct dns_listeners, retry);
    _cleanup_(freep) char *directory =
        xstrndup(l->conf_path, (size_t)(strrchr(l->conf_path, '/') - l->conf_path));

    if (!l->watches)
        l->watches = uv_fs_event_start(&l->watch, on_change, directory, 0) >= 0;
    if (!follow(l) || !l->watches)
        uv_timer_start(&l->retry, try_again, RETRY_MS, 0);
}

static void on_change(uv_fs_event_t *watch, const char *file, int events, int status)
{
    struct dns_listeners *l = CONTAINER_OF(watch, struct dns_listeners, watch);

    if (file != NULL && streq(file, strrchr(l->conf_path, '/') + 1))
        try_again(&l->retry);
}

struct dns_listeners *dns_listeners_new(uv_loop_t *loop, const char *conf_path, struct resolver *resolver)
{
    struct dns_listeners *l = NEW0(struct dns_listeners);

    l->loop = loop;
    l->conf_path = conf_path;
    l->resolver = resolver;
    uv_fs_event_init(loop, &l->watch);
    uv_timer_init(loop, &l->retry);
    sockets_inherit();
    try_again(&l->retry);
    sockets_drop_rest();
    return l;
}
