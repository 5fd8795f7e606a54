/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/security/user_name.h"

#include <pwd.h>
#include <stdio.h>

#include "base/cleanup.h"

void user_name_find(uint32_t uid, char ret[PKI_ID_SIZE])
{
    _cleanup_(fclosep) FILE *file = fopen("/etc/passwd", "re");
    struct passwd entry, *found;
    char buffer[4096];

    ret[0] = '\0';
    while (file != NULL && fgetpwent_r(file, &entry, buffer, sizeof buffer, &found) == 0)
        if (entry.pw_uid == uid) {
            snprintf(ret, PKI_ID_SIZE, "%s", entry.pw_name);
            return;
        }
}
