/* SPDX-License-Identifier: Apache-2.0 */
/* fleet's changes to the commands that the generator has written (docs/design/containers.md). Pure. */
#pragma once

#include "units/requirements.h"

/* Adds an ExecStartPre= that may fail. Its output is dropped, because StandardOutput= may be a job's data. */
void container_add_preliminary(struct unit_file *service, const char *command);

/* Appends the options of 'generated' to 'service', with the changes. */
void container_amend(struct unit_file *service, const struct unit_file *generated, const char *unit,
                     const struct unit_file *stored, const struct requirements *r);

/* After a failed health check or a start that has timed out, systemd skips ExecStop=, and would wait 90 s for
 * a container that ignores SIGTERM. This gives it Podman's time instead, unless the unit has its own
 * settings. */
void container_limit_abort(struct unit_file *service, const char *unit);
