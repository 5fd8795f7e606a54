/* SPDX-License-Identifier: Apache-2.0 */
/* The names under which clients may reach a listener without TLS. A website can point its own name at any
 * address, and then read the responses from there ("DNS rebinding"). Only the header "Host" shows that. */
#pragma once

#include <stdint.h>

#include "base/err.h"
#include "base/str.h"

#define OWN_NAMES_HOSTS_FILE "/etc/hosts"
#define OWN_NAMES_REREAD_MS  10000u

/* This host's further names in hosts(5), such as its fully qualified one. All zero is an empty one. */
struct own_names {
    struct strlist aliases;
    uint64_t reread_ms; /* An unknown name makes the file be read again from then on. */
};

struct own_names_facts {
    const char *hostname;
    const char *cluster_address;   /* "host:port", or "". */
    const struct strlist *allowed; /* Names and patterns of the configuration. */
    const char *hosts_file;
    uint64_t now_ms;
};

/* Checks the value of the header "Host". Returns 0, or -EACCES with the reason. */
int own_names_check(struct own_names *names, const struct own_names_facts *facts, const char *header,
                    struct err *err);

void own_names_done(struct own_names *names);
