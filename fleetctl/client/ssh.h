/* SPDX-License-Identifier: Apache-2.0 */
/* Builds the command line of the user's own ssh(1), which uses its agent, configuration and known hosts.
 * The first fleet's options are added. tunnel.c and verbs/ssh.c run it.
 *
 * Host names, paths and user names may come from anywhere. ssh never reads one as an option, nor a shell
 * as more than one word: such texts are refused or quoted. */
#pragma once

#include "base/err.h"
#include "base/str.h"
#include "fleetctl/options.h"

/* Appends "ssh", its options, those of the NULL-terminated list 'extra', and the host to 'argv'. A command
 * may follow after "--", because ssh also reads options after the host. 'destination' is
 * [user@]host[:port], or an IPv6 address, in brackets if a port follows. Fails with -EINVAL if a part of
 * it is unsafe. */
int ssh_add_words(const struct ctl_options *o, const char *const *extra, const char *destination,
                  struct strlist *argv, struct err *err);

/* Returns the option "ProxyCommand=...", with which ssh reaches a host through the host 'tunnel'. The
 * caller owns *ret. Fails like ssh_add_words(). */
int ssh_proxy_option(const struct ctl_options *o, const char *tunnel, char **ret, struct err *err);

/* The host of such a destination; "" if it is invalid. The caller owns it. */
char *ssh_host_of(const char *destination);

/* Returns 's' as one word of a POSIX shell, quoted only if necessary. The caller owns it. */
char *ssh_quote(const char *s);
