/* SPDX-License-Identifier: Apache-2.0 */
/* The report about one unit, while the agent's modules fill it in. fleet.proto describes the fields. The
 * message borrows all that it points to, so a receiver that keeps it makes a copy with decode_copy(). */
#pragma once

#include "fleetd/agent/agent.h"

struct unit_report {
    Fleet__UnitReport message;
    void **parts; /* Texts and sub-messages that were allocated for the message. */
    size_t part_count, part_capacity;
};

void unit_report_done(struct unit_report *report);

/* Returns 'part', which is freed with the report. */
void *unit_report_keep(struct unit_report *report, void *part);

/* The following functions return sub-messages that live as long as the report. */
void *unit_report_part(struct unit_report *report, const ProtobufCMessageDescriptor *type);
Fleet__Run *unit_report_run(struct unit_report *report, const char *invocation);
Fleet__DynamicPort **unit_report_ports(struct unit_report *report, const struct agent_ports *ports);
