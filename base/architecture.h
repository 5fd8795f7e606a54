/* SPDX-License-Identifier: Apache-2.0 */
/* Processor architectures, by the names that container images use: "amd64", "arm64", "riscv64", ... */
#pragma once

#include <stdbool.h>

/* The architecture of this host's kernel. Static. */
const char *architecture_of_host(void);

/* Whether this host runs programs of that architecture, by itself or through QEMU. */
bool architecture_runs_here(const char *name);
