/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/worker/shutdown/stand_in.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/file.h"
#include "base/hostname.h"
#include "base/log.h"
#include "base/str.h"
#include "fleetd/machine/interfaces.h"

void stand_in_note(const struct config *config, const struct local_machine *machine)
{
    static const char *const keys[] = {"cluster_listen", "data_dir", "insecure"};
    _cleanup_(closep) int directory = open("/run/fleet", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    _cleanup_(strbuf_done) struct strbuf text = {0};
    _cleanup_(freep) char *ip = hostname_of_address(local_machine_address(machine));
    int r;

    strbuf_add(&text, "# What fleetd runs with, for fleet-stand-in.service.\n");
    for (size_t i = 0; i < ARRAY_SIZE(keys); i++) {
        _cleanup_(freep) char *value = config_get(config, keys[i]);

        strbuf_addf(&text, "%s = \"%s\"\n", keys[i], value);
    }
    /* The stand-in cannot tell whether a name, or the outside of a NAT, still leads here. */
    if (interfaces_have(ip) || streq(ip, local_machine_lost_ip(machine)->ip))
        strbuf_addf(&text, "cluster_address = \"%s\"\n", local_machine_address(machine));
    r = directory < 0 ? -errno
                      : file_replace(directory, strrchr(STAND_IN_NOTE, '/') + 1, text.text, text.size, 0600);
    if (r < 0)
        log_warn("Cannot write " STAND_IN_NOTE ": %s. If fleetd stays down, this machine will count as lost",
                 strerror(-r));
}

void stand_in_forget(void)
{
    (void)unlink(STAND_IN_NOTE);
}

void stand_in_dismiss(void)
{
    _cleanup_(closep) int fd __attribute__((unused)) = open(STAND_IN_BOOT_ID_FILE, O_RDONLY | O_CLOEXEC);
}
