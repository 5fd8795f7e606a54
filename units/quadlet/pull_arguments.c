/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "units/quadlet/pull_arguments.h"

#include "base/alloc.h"
#include "base/cleanup.h"
#include "units/quadlet/values.h"

void quadlet_pull_arguments(const struct unit_file *file, struct strlist *ret)
{
    static const char *const with_value[] = {"--arch",           "--authfile", "--cert-dir", "--creds",
                                             "--decryption-key", "--os",       "--platform", "--variant"};
    _cleanup_(strlist_done) struct strlist words = {0};

    quadlet_list(file, "Container", "PodmanArgs", &words);
    for (size_t i = 0; i < words.count; i++) {
        const char *word = words.items[i];
        _cleanup_(freep) char *flag = xstrndup(word, strcspn(word, "="));
        const bool takes_value = STR_INDEX(with_value, flag) >= 0;

        if (streq(flag, "--tls-verify") || (takes_value && !streq(flag, word)))
            strlist_add(ret, word);
        else if (takes_value && i + 1 < words.count)
            strlist_take(ret, xasprintf("%s=%s", flag, words.items[++i]));
    }
}
