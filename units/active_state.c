/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "units/active_state.h"

#include "base/str.h"

enum active_state active_state_from_string(const char *word)
{
    static const char *const words[] = {
        [ACTIVE_STATE_NONE] = "",
        [ACTIVE_STATE_INACTIVE] = "inactive",
        [ACTIVE_STATE_ACTIVATING] = "activating",
        [ACTIVE_STATE_ACTIVE] = "active",
        [ACTIVE_STATE_RELOADING] = "reloading",
        [ACTIVE_STATE_DEACTIVATING] = "deactivating",
        [ACTIVE_STATE_FAILED] = "failed",
    };
    const int i = STR_INDEX(words, word != NULL ? word : "");

    return i >= 0 ? (enum active_state)i : ACTIVE_STATE_OTHER;
}
