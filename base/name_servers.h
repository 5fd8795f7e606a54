/* SPDX-License-Identifier: Apache-2.0 */
/* The name servers that this host and its containers ask by default. Blocks. */
#pragma once

#include "base/str.h"

/* Appends their addresses as the files have them, each once. */
void name_servers_add(struct strlist *addresses);
