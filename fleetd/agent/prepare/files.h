/* SPDX-License-Identifier: Apache-2.0 */
/* The step that fetches the files of a revision, and those of the templates that it needs
 * (docs/design/files.md). */
#pragma once

#include "fleetd/agent/prepare/step.h"

extern const struct prepare_step prepare_files_step;
