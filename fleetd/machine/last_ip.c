/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/machine/last_ip.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <ifaddrs.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/file.h"
#include "base/log.h"
#include "base/str.h"

#define LAST_IP_FILE "last-ip"

/* Returns "" if there is no file. The caller owns the text. */
static char *load(const char *data_dir)
{
    _cleanup_(freep) char *path = xasprintf("%s/" LAST_IP_FILE, data_dir);
    _cleanup_(fclosep) FILE *file = fopen(path, "re");
    char line[INET_ADDRSTRLEN + 1];

    if (file == NULL || fgets(line, sizeof line, file) == NULL)
        return xstrdup("");
    return xasprintf("%.*s", (int)strcspn(line, "\r\n"), line);
}

static bool is_on_an_interface(const char *ip)
{
    struct ifaddrs *all = NULL;
    struct in_addr wanted;
    bool found = false;

    if (inet_pton(AF_INET, ip, &wanted) != 1 || getifaddrs(&all) < 0)
        return false;
    for (const struct ifaddrs *a = all; a != NULL && !found; a = a->ifa_next) {
        struct sockaddr_in in;

        if (a->ifa_addr == NULL || a->ifa_addr->sa_family != AF_INET)
            continue;
        memcpy(&in, a->ifa_addr, sizeof in);
        found = in.sin_addr.s_addr == wanted.s_addr;
    }
    freeifaddrs(all);
    return found;
}

void last_ip_save(const struct config *config, const struct identity *identity)
{
    _cleanup_(freep) char *saved = load(config->data_dir), *line = xasprintf("%s\n", identity->public_ip);
    _cleanup_(closep) int directory = -1;
    int r;

    if (config->public_ip[0] != '\0' || identity->public_ip[0] == '\0' || streq(saved, identity->public_ip))
        return;
    directory = open(config->data_dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    r = directory < 0 ? -errno : file_replace(directory, LAST_IP_FILE, line, strlen(line), 0600);
    if (r < 0)
        log_warn("Cannot write %s/" LAST_IP_FILE ": %s", config->data_dir, strerror(-r));
}

void last_ip_restore(const struct config *config, struct identity *identity)
{
    _cleanup_(freep) char *saved = identity->public_ip[0] == '\0' ? load(config->data_dir) : NULL;

    if (saved == NULL || !is_on_an_interface(saved))
        return;
    free(identity->public_ip);
    identity->public_ip = TAKE_PTR(saved);
}
