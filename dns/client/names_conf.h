/* SPDX-License-Identifier: Apache-2.0 */
/* How this host's programs find the names of services: a small file that fleetd writes, and everybody may
 * read. It stays when fleetd ends. Uses libc only, because libnss_fleet.so.2 runs in any program. */
#pragma once

#include <stdbool.h>
#include <sys/socket.h>

#define NAMES_CONF   "/run/fleet/names.conf"
#define NAMES_DOMAIN "fleet.internal" /* Without that file. */
/* Programs ask the first address. Only root and fleet-dns can listen on a port below 1024, so no other user
 * can respond there while fleet-dns is not running. */
#define NAMES_SAFE_PORT "353"
#define NAMES_LISTEN    "127.0.0.1:" NAMES_SAFE_PORT ",127.0.0.1:7353"
#define NAMES_CONF_MAX  2048u /* Bytes of the file. */

struct names_conf {
    bool exists; /* The file. */
    char domain[256];
    char listen[NAMES_CONF_MAX]; /* "IP:PORT,IP:PORT"; "": fleet-dns listens nowhere. */
};

/* What is missing in the file has its default. */
void names_conf_read(const char *path, struct names_conf *ret);

/* The address at 'index' of 'listen', for bind(2) or connect(2). Returns its size; 0: there is none. */
socklen_t names_conf_address(const struct names_conf *conf, unsigned index, struct sockaddr_storage *ret);
