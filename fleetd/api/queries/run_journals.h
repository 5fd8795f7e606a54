/* SPDX-License-Identifier: Apache-2.0 */
/* Questions about the journal of a job's runs, which are on the machines where it has run. Nothing else of
 * these machines is read: an entry belongs to a run by systemd's InvocationID. So every viewer may ask. */
#pragma once

#include <stdbool.h>
#include <stddef.h>

#include "fleetd/api/queries/fan_out.h"

/* Sets hosts->runs; to be called before api_hosts_ask(). If hosts->run names a run, it is that one: -ENOENT
 * with a text if the cluster does not know it. Otherwise they are the last runs of the units that are on no
 * machine any more. */
int run_journals_choose(struct api_hosts *hosts, struct err *err);

/* Whether a run of 'unit' on this machine (NULL: on any) is asked for. */
bool run_journals_has(const struct api_hosts *hosts, const char *unit, const char *machine_id);

/* Returns the number of the runs that were on the machine, and their InvocationIDs, which 'hosts' owns, in
 * 'ret', which has room for all. */
size_t run_journals_take(const struct api_hosts *hosts, const char *machine_id, ProtobufCBinaryData *ret);
