/* SPDX-License-Identifier: Apache-2.0 */
/* GET /targets: the machines, or the instances of a service, for Prometheus' HTTP service discovery.
 *
 * Prometheus keeps its targets after an error, and drops those that a list lacks. So a list is complete, or
 * it is an error: there are no pages, and lost machines stay in it. */
#include <config.h>

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/hostname.h"
#include "base/parse.h"
#include "fleetd/api/routes.h"
#include "fleetd/http/json.h"
#include "fleetd/scheduler/discovery/machine_address.h"
#include "fleetd/scheduler/problems/problems.h"
#include "protocol/limits.h"
#include "protocol/metrics_port.h"

/* A label's name has only letters, digits and underscores. */
static void set_label(json_t *labels, const char *prefix, const char *key, const char *value)
{
    _cleanup_(freep) char *name = xasprintf("__meta_fleet_%s%s", prefix, key);

    for (char *p = name; *p != '\0'; p++)
        if (!isascii(*p) || !isalnum(*p))
            *p = '_';
    json_object_set_new(labels, name, http_json_text(value));
}

/* Returns the labels of the new target. */
static json_t *add_target(json_t *list, const struct registry_machine *machine, const char *host,
                          unsigned port)
{
    _cleanup_(freep) char *address = xasprintf(strchr(host, ':') != NULL ? "[%s]:%u" : "%s:%u", host, port);
    json_t *labels = json_object();

    set_label(labels, "", "machine", machine->hostname);
    set_label(labels, "", "machine_id", machine->id);
    for (size_t i = 0; i < machine->label_count; i++)
        set_label(labels, "metadata_", machine->labels[i].key, machine->labels[i].value);
    json_array_append_new(list,
                          json_pack("{s:[o],s:o}", "targets", http_json_text(address), "labels", labels));
    return labels;
}

/* Whether Prometheus may be sent to the host of the machine's cluster address. A name can lead to any
 * address, so only a machine that may administer the cluster is listed by its name. */
static bool is_usable(const struct api_request *request, const struct registry_machine *machine,
                      const char *host)
{
    const struct api *api = request->api;
    struct store_server servers[RAFT_SERVERS_MAX];

    if (streq(host, "localhost"))
        host = "127.0.0.1";
    if (strchr(host, ':') != NULL || host[strspn(host, "0123456789.")] == '\0')
        return service_address_is_usable(api_registry(request), machine, host);
    return api_host_role(api_registry(request), servers,
                         api->backend.servers(servers, RAFT_SERVERS_MAX, api->data),
                         machine->id) == PKI_ROLE_ADMIN;
}

static void add_machines(const struct api_request *request, unsigned port, json_t *list)
{
    size_t count;
    const struct registry_machine *const *machines = registry_machines(api_registry(request), &count);

    for (size_t i = 0; i < count; i++) {
        _cleanup_(freep) char *host = hostname_of_address(machines[i]->cluster_address);
        const char *address = is_usable(request, machines[i], host)
                                  ? host
                                  : service_machine_address(api_registry(request), machines[i]);

        if (address[0] != '\0')
            add_target(list, machines[i], address, port);
    }
}

static void add_instance(const struct registry *registry, const Fleet__ServiceInstance *instance,
                         json_t *list)
{
    const struct registry_machine *machine = registry_machine(registry, instance->machine_id);
    const struct registry_unit *unit = registry_unit(registry, instance->unit);

    if (machine == NULL || unit == NULL || instance->n_addresses == 0)
        return;
    for (size_t i = 0; i < instance->n_ports; i++) {
        const struct label_list *own = &unit->requirements->placement.labels;
        json_t *labels;

        if (instance->ports[i]->udp)
            continue;
        labels = add_target(list, machine, instance->addresses[0], instance->ports[i]->port);
        set_label(labels, "", "unit", unit->name);
        set_label(labels, "", "port_name", instance->ports[i]->name);
        for (size_t j = 0; j < own->count; j++)
            set_label(labels, "label_", own->items[j].key, own->items[j].value);
    }
}

static void add_service(const struct api_request *request, const char *name, json_t *list)
{
    Fleet__ServiceRecord *record = scheduler_service(api_scheduler(request), name);

    for (size_t i = 0; i < record->n_instances; i++)
        add_instance(api_registry(request), record->instances[i], list);
    for (size_t i = 0; i < record->n_leaving; i++)
        add_instance(api_registry(request), record->leaving[i], list);
    fleet__service_record__free_unpacked(record, NULL);
}

int api_targets_get(struct api_request *request, struct err *err)
{
    const char *service = api_query(request, "service"), *port_text = api_query(request, "port");
    unsigned port = METRICS_PORT_DEFAULT;
    _cleanup_(http_json_decrefp) json_t *list = json_array();
    _cleanup_(freep) char *text = NULL;
    size_t size;

    if ((port_text[0] != '\0' && parse_unsigned(port_text, 1, UINT16_MAX, &port) < 0) ||
        (service[0] != '\0' && api_query_count(request, "port") > 0))
        return api_answer_error(request, 400,
                                "port must be a number from 1 to 65535, and cannot be combined with service");
    if (service[0] != '\0' && scheduler_expects_machines(api_scheduler(request)))
        return api_answer_no_leader(request, "the new leader has not heard from all machines yet");
    if (service[0] != '\0')
        add_service(request, service, list);
    else
        add_machines(request, port, list);
    text = http_json_print(list, &size);
    if (size > API_BODY_MAX)
        return api_answer_error(request, 500, "the list of targets is %zu bytes, the limit is %u", size,
                                API_BODY_MAX);
    return api_answer(request, 200, CONTENT_TYPE_JSON, text, size);
}
