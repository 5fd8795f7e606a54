/* SPDX-License-Identifier: Apache-2.0 */
/* Parses fleetd's command line (tests/COMPATIBILITY.md §5.1; but every usage error exits with 2). */
#pragma once

#include <stdbool.h>
#include <stdio.h>

#include "base/err.h"

enum options_action {
    OPTIONS_RUN,
    OPTIONS_VERSION,   /* --version, -version, or the word "version". */
    OPTIONS_HELP,      /* --help, -help, -h. */
    OPTIONS_RECOVER,   /* --recover-quorum */
    OPTIONS_RESTORE,   /* --restore FILE */
    OPTIONS_SHOW_HOST, /* --show-host */
};

struct options {
    enum options_action action;
    const char *config_file; /* In argv; NULL: the default file. */
    const char *backup;      /* In argv: the value of --restore. */
    bool show, yes;          /* For --recover-quorum and --restore. */
};

/* Fails with -EINVAL and a text for stderr: print it with options_usage(), and exit with 2. */
int options_parse(int argc, char **argv, struct options *ret, struct err *err);

void options_usage(FILE *stream, const char *argv0);
