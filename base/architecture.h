/* SPDX-License-Identifier: Apache-2.0 */
/* Processor architectures, by the names that container images use: "amd64", "arm64", "riscv64", ... */
#pragma once

#include <stdbool.h>

/* "amd64" for "x86_64", and so on. Static, or 'name' itself. */
const char *architecture_name(const char *name);

/* The architecture of this host's kernel. Static. */
const char *architecture_of_host(void);

/* Whether this host runs programs of that architecture, by itself or through QEMU. */
bool architecture_runs_here(const char *name);
