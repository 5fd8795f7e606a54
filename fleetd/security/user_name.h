/* SPDX-License-Identifier: Apache-2.0 */
/* The names of this host's users, for the history of units. Permissions never depend on them. */
#pragma once

#include <stdint.h>

#include "pki/pki.h"

/* Sets "" if the user has no name. Reads only /etc/passwd: other sources of NSS could block the loop. */
void user_name_find(uint32_t uid, char ret[PKI_ID_SIZE]);
