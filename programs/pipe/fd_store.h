/* SPDX-License-Identifier: Apache-2.0 */
/* systemd keeps a copy of this process's ends of a command's standard streams, until ExecStopPost= has ended
 * the command. So the command does not take the death of this process for the end of its input. */
#pragma once

#include <stdbool.h>
#include <systemd/sd-daemon.h>
#include <unistd.h>

static inline void fd_store_add(int fd, bool is_input)
{
    sd_pid_notify_with_fds(0, 0, is_input ? "FDSTORE=1\nFDNAME=input" : "FDSTORE=1", &fd, 1);
}

static inline void fd_store_close_input(int fd)
{
    sd_notify(0, "FDSTOREREMOVE=1\nFDNAME=input");
    close(fd);
}
