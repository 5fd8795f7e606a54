/* SPDX-License-Identifier: Apache-2.0 */
/* Where the units and options of a Compose file were written: "compose.yaml: line 4: service web". These are
 * the functions of struct apply_source_type with the same names. */
#pragma once

#include "fleetctl/changes/apply_source.h"

char *compose_locate(struct apply_source *source, const char *path, const struct local_file *unit,
                     unsigned line);
const char *compose_title(struct apply_source *source, const struct local_file *unit);
const char *compose_cite(struct apply_source *source, const char *unit, const char *option,
                         const char *value);
