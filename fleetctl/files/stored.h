/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the files of a stored unit from the cluster. The functions fail like ctl_api_call(). */
#pragma once

#include "base/str.h"
#include "fleetctl/ctl.h"
#include "units/files/manifest.h"

/* Appends the small file or manifest with this hash to 'ret'. */
int stored_file_read(struct ctl *ctl, const char *hash, struct strbuf *ret, struct err *err);

/* The manifest that a stored unit file names; an empty one if it names none. */
int stored_manifest_read(struct ctl *ctl, const char *unit_text, struct manifest *ret, struct err *err);

/* ctl_api_expect() for stored_file_read(), or for the manifest with this hash. */
void stored_file_expect(struct ctl *ctl, const char *hash);
