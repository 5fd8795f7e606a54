/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/setup/dialed.h"

#include <netdb.h>
#include <stdio.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "fleetctl/client/ssh.h"
#include "fleetctl/program.h"

#define SSH_MS   20000u
#define HOSTNAME "hostname "
#define PORT     "port "

static void resolve(const char *name, struct dialed *dialed)
{
    const struct addrinfo hints = {.ai_family = AF_INET, .ai_socktype = SOCK_STREAM};
    struct addrinfo *found;

    if (getaddrinfo(name, NULL, &hints, &found) != 0)
        return;
    if (found->ai_next == NULL)
        getnameinfo(found->ai_addr, found->ai_addrlen, dialed->address, sizeof dialed->address, NULL, 0,
                    NI_NUMERICHOST);
    freeaddrinfo(found);
}

/* "ssh -G" prints the configuration for a destination, and connects to nothing. */
struct dialed dialed_find(const struct ctl_options *o, const char *destination)
{
    _cleanup_(strlist_done) struct strlist argv = {0}, lines = {0};
    _cleanup_(strbuf_done) struct strbuf output = {0}, errors = {0};
    struct dialed dialed = {0};
    const char *name = NULL;

    if (ssh_add_words(o, (const char *const[]){"-G", NULL}, destination, &argv, NULL) < 0)
        return dialed;
    strlist_take(&argv, NULL);
    if (program_run((const char *const *)argv.items, (const char *const *)environ, SSH_MS, &output,
                    &errors) == 0)
        strlist_add_split(&lines, output.text ?: "", '\n');
    for (size_t i = 0; i < lines.count; i++) {
        if (str_has_prefix(lines.items[i], "proxyjump ") || str_has_prefix(lines.items[i], "proxycommand "))
            return dialed;
        if (str_has_prefix(lines.items[i], HOSTNAME))
            name = lines.items[i] + strlen(HOSTNAME);
        if (str_has_prefix(lines.items[i], PORT))
            snprintf(dialed.port, sizeof dialed.port, "%s", lines.items[i] + strlen(PORT));
    }
    if (name != NULL)
        resolve(name, &dialed);
    return dialed;
}
