/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/machine/last_ip.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/file.h"
#include "base/hostname.h"
#include "base/log.h"
#include "base/str.h"
#include "fleetd/machine/interfaces.h"
#include "fleetd/machine/member_file.h"

#define LAST_IP_FILE  "last-ip"
#define HELD_IPS_FILE "held-ips" /* One line, with a space before and after each address. */

/* Returns the first line, or "" if there is no file. The caller owns the text. */
static char *load(const char *data_dir, const char *name)
{
    _cleanup_(freep) char *path = xasprintf("%s/%s", data_dir, name);
    char line[4 * INET6_ADDRSTRLEN];

    file_read_head(path, line, sizeof line);
    return xstrndup(line, strcspn(line, "\r\n"));
}

static void save(const char *data_dir, const char *name, const char *text)
{
    _cleanup_(freep) char *saved = load(data_dir, name), *line = xasprintf("%s\n", text);
    _cleanup_(closep) int directory = -1;
    int r;

    if (streq(saved, text))
        return;
    directory = open(data_dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    r = directory < 0 ? -errno : file_replace(directory, name, line, strlen(line), 0600);
    if (r < 0)
        log_warn("Cannot write %s/%s: %s", data_dir, name, strerror(-r));
}

void last_ip_save(const struct config *config, const struct identity *identity)
{
    if (config->public_ip[0] == '\0' && identity->public_ip[0] != '\0')
        save(config->data_dir, LAST_IP_FILE, identity->public_ip);
}

void last_ip_restore(const struct config *config, struct identity *identity)
{
    _cleanup_(freep) char *saved =
        identity->public_ip[0] == '\0' ? load(config->data_dir, LAST_IP_FILE) : NULL;
    struct member member;

    if (saved == NULL || saved[0] == '\0')
        return;
    if (interfaces_have(saved)) {
        free(identity->public_ip);
        identity->public_ip = TAKE_PTR(saved);
    } else if (member_load(config->data_dir, &member, NULL) >= 0) {
        free(identity->public_ip);
        identity->public_ip = interfaces_source(&member.peers);
        member_done(&member);
    }
}

void last_ip_find_lost(const struct config *config, const struct strlist *peers, struct lost_ip *ret)
{
    _cleanup_(freep) char *address = hostname_of_address(config->cluster_address),
                          *listen = hostname_of_address(config->cluster_listen),
                          *held = load(config->data_dir, HELD_IPS_FILE), *present = NULL;
    const struct {
        const char *key, *ip;
    } rows[] = {{"public_ip", config->public_ip}, {"cluster_address", address}, {"cluster_listen", listen}};
    _cleanup_(strbuf_done) struct strbuf line = {0};

    *ret = (struct lost_ip){0};
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        _cleanup_(freep) char *word = xasprintf(" %s ", rows[i].ip);
        const bool has = interfaces_have(rows[i].ip),
                   had = rows[i].ip[0] != '\0' && strstr(held, word) != NULL;

        if (has || had)
            strbuf_add(&line, word);
        if (has || !had || ret->key != NULL)
            continue;
        ret->key = rows[i].key;
        snprintf(ret->ip, sizeof ret->ip, "%s", rows[i].ip);
        present = interfaces_source(peers);
        if (present[0] == '\0') {
            free(present);
            present = identity_detect_ip("/proc/net/route");
        }
        snprintf(ret->present_ip, sizeof ret->present_ip, "%s", present);
    }
    save(config->data_dir, HELD_IPS_FILE, line.size > 0 ? line.text : "");
}
