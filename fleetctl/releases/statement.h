/* SPDX-License-Identifier: Apache-2.0 */
/* What a command states about its release: the member "source" of its requests (docs/api). The cluster
 * records it as text, and checks none of it. A command makes one statement, so that its requests form one
 * release. The caller owns each result. */
#pragma once

#include <jansson.h>

#include "base/str.h"

/* With the commit that all these files and directories have, or else with that of the CI job. */
json_t *statement_new(const struct strlist *paths);

/* For a command whose files are not those of the working directory, such as a rollback. 'restored' is the
 * release or revision to which it returns, as the API has it, or NULL. */
json_t *statement_new_restoring(const json_t *restored);
