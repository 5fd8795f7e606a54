/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/worker/discovery/names_note.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/file.h"
#include "base/log.h"
#include "base/str.h"
#include "dns/client/names_conf.h"

#define DIRECTORY    "/run/fleet"
#define NETWORK_FILE "service-network"

void names_note_network(const char *network)
{
    _cleanup_(closep) int directory = open(DIRECTORY, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    int r;

    if (*network == '\0')
        r = unlinkat(directory, NETWORK_FILE, 0) == 0 || errno == ENOENT ? 0 : -errno;
    else
        r = file_replace(directory, NETWORK_FILE, network, strlen(network), 0644);
    if (r < 0)
        log_warn("Cannot change " DIRECTORY "/" NETWORK_FILE ": %s. This host does not know the addresses of "
                 "services",
                 strerror(-r));
}

void names_note(const struct config *config, const char *domain)
{
    _cleanup_(closep) int directory = open(DIRECTORY, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    _cleanup_(freep) char *text = NULL;
    struct names_conf conf;
    int r;

    names_conf_read(NAMES_CONF, &conf);
    if ((domain == NULL || streq(domain, conf.domain)) && streq(config->dns_listen, conf.listen) &&
        conf.exists)
        return;
    text = xasprintf("domain=%s\nlisten=%s\n", domain != NULL ? domain : conf.domain, config->dns_listen);
    r = directory < 0 ? -errno
                      : file_replace(directory, strrchr(NAMES_CONF, '/') + 1, text, strlen(text), 0644);
    if (r < 0)
        log_warn("Cannot write " NAMES_CONF ": %s. The names of services are not found on this host",
                 strerror(-r));
}
