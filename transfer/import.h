/* SPDX-License-Identifier: Apache-2.0 */
/* A machine's part of "fleetctl import" (fleet-data(8)). Data is unpacked beside its place, in a directory
 * that only root can enter, and is then renamed. A user may own the parents, so all work is done by
 * descriptors. */
#pragma once

#include "base/err.h"

/* 'target' is an absolute path or the name of a volume. 'file' is the only file of the archive; "": the
 * archive is a directory. For the step "make-space", it is a number of bytes. */
int import_run(const char *step, const char *target, const char *file, struct err *err);
