/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/worker/discovery/names_note.h"

#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/file.h"
#include "base/log.h"
#include "base/str.h"
#include "dns/client/names_conf.h"
#include "net/fleetd_link.h"

#define DIRECTORY    "/run/fleet"
#define NETWORK_FILE "service-network"

static void write_network(const char *path, const char *network, const char *consequence)
{
    _cleanup_(closep) int directory = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    _cleanup_(freep) char *file = xasprintf("%s/" NETWORK_FILE, path);
    char old[64];
    int r = 0;

    if (*network == '\0')
        r = unlink(file) == 0 || errno == ENOENT ? 0 : -errno;
    else if (file_read_head(file, old, sizeof old) < 0 || !streq(old, network))
        r = file_replace(directory, NETWORK_FILE, network, strlen(network), 0644);
    if (r < 0)
        log_warn("Cannot change %s: %s. Service addresses %s", file, strerror(-r), consequence);
}

void names_note_network(const struct config *config, const char *network)
{
    write_network(DIRECTORY, network, "do not work on this host");
    write_network(config->data_dir, network, "will work only some seconds after the next boot");
}

bool names_forwarder_is_ready(void)
{
    return access(FORWARD_READY_FILE, F_OK) == 0;
}

/* The address to put before those of dns_listen, so that programs ask a privileged port. NULL: none is
 * needed, or the administrator has chosen an address that containers may depend on. */
static const char *safe_address(const char *listen)
{
    _cleanup_(freep) char *first = xstrndup(listen, strcspn(listen, ","));
    _cleanup_(freep) char *all = xasprintf(",%s,", listen);
    const char *colon = strrchr(first, ':');

    if (colon == NULL || strtoul(colon + 1, NULL, 10) < IPPORT_RESERVED)
        return NULL;
    if (!str_has_prefix(first, "127.") && !str_has_prefix(first, "0.0.0.0:") &&
        !str_has_prefix(first, "[::1]:") && !str_has_prefix(first, "[::]:"))
        return NULL;
    /* A wildcard address with this port excludes a second socket. */
    if (strstr(all, ",0.0.0.0:" NAMES_SAFE_PORT ",") != NULL)
        return "0.0.0.0:" NAMES_SAFE_PORT;
    if (strstr(all, ",[::]:" NAMES_SAFE_PORT ",") != NULL)
        return "[::]:" NAMES_SAFE_PORT;
    return str_has_prefix(first, "[::1]:") ? "[::1]:" NAMES_SAFE_PORT : "127.0.0.1:" NAMES_SAFE_PORT;
}

void names_note(const struct config *config, const char *domain)
{
    _cleanup_(closep) int directory = open(DIRECTORY, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    const char *safe = safe_address(config->dns_listen);
    _cleanup_(freep) char *listen =
        safe != NULL ? xasprintf("%s,%s", safe, config->dns_listen) : xstrdup(config->dns_listen);
    _cleanup_(freep) char *text = NULL;
    struct names_conf conf;
    int r;

    names_conf_read(NAMES_CONF, &conf);
    if ((domain == NULL || streq(domain, conf.domain)) && streq(listen, conf.listen) && conf.exists)
        return;
    text = xasprintf("domain=%s\nlisten=%s\n", domain != NULL ? domain : conf.domain, listen);
    r = directory < 0 ? -errno
                      : file_replace(directory, strrchr(NAMES_CONF, '/') + 1, text, strlen(text), 0644);
    if (r < 0)
        log_warn("Cannot write " NAMES_CONF ": %s. Service discovery does not work on this host",
                 strerror(-r));
}
