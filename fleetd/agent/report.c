/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/report.h"

#include "base/alloc.h"
#include "base/hex.h"

void unit_report_done(struct unit_report *report)
{
    for (size_t i = 0; i < report->part_count; i++)
        free(report->parts[i]);
    free(report->parts);
}

void *unit_report_keep(struct unit_report *report, void *part)
{
    GROW(report->parts, report->part_capacity, report->part_count + 1);
    report->parts[report->part_count++] = part;
    return part;
}

void *unit_report_part(struct unit_report *report, const ProtobufCMessageDescriptor *type)
{
    void *message = unit_report_keep(report, xmalloc(type->sizeof_message));

    protobuf_c_message_init(type, message);
    return message;
}

Fleet__Run *unit_report_run(struct unit_report *report, const char *invocation)
{
    Fleet__Run *run = unit_report_part(report, &fleet__run__descriptor);
    uint8_t *id = unit_report_keep(report, xmalloc(INVOCATION_SIZE));

    run->unit = report->message.name;
    if (id_from_hex(invocation, id, INVOCATION_SIZE))
        run->invocation = (ProtobufCBinaryData){INVOCATION_SIZE, id};
    return run;
}

Fleet__DynamicPort **unit_report_ports(struct unit_report *report, const struct agent_ports *ports)
{
    Fleet__DynamicPort **messages =
        unit_report_keep(report, xcalloc(ports->count, sizeof(Fleet__DynamicPort *)));

    for (size_t i = 0; i < ports->count; i++) {
        messages[i] = unit_report_part(report, &fleet__dynamic_port__descriptor);
        messages[i]->announced = ports->items[i].announced;
        messages[i]->port = ports->items[i].port;
    }
    return messages;
}
