/* SPDX-License-Identifier: Apache-2.0 */
/* fleet-host follows the changes that other programs make to this host (fleet-host(8)). This file decides
 * when each of its tasks runs. */
#include <config.h>

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/file.h"
#include "base/log.h"
#include "forward/host/task.h"
#include "forward/host/udp_ports.h"
#include "forward/host/verdicts.h"
#include "forward/table_watch.h"
#include "protocol/container_trial.h"
#include "protocol/host_findings.h"
#include "protocol/private_ports.h"

#define BURST_MS   100u /* Tools change the rules in several steps. */
#define STAMP_MS   5000u
#define SOON_MS    15000u /* From a change to the check, and from a failed check to its confirmation. */
#define RETRY_MS   30000u
#define REGULAR_MS 300000u

/* A change of one of these files or directories can change the result of a task. */
static struct stamp {
    const char *path;
    bool concerns_docker;
    struct timespec changed;
} stamps[] = {
    {.path = "/etc"},
    {.path = "/run/fleet/units"},
    {.path = "/usr/bin"},
    {.path = "/usr/sbin"},
    {.path = "/usr/libexec/podman"},
    {.path = "/run/docker.pid", .concerns_docker = true}, /* iptables-legacy reports no changes. */
    {.path = PORTS_DIRECTORY "/" PORTS_BRIDGE_LIST, .concerns_docker = true},
};

/* The tables in which Podman publishes ports, with its drivers for nftables and for iptables. */
static struct port_table {
    const char *family, *name;
    struct task task;
    struct udp_ports ports;
} port_tables[] = {
    {.family = "inet", .name = "netavark"},
    {.family = "ip", .name = "nat"},
    {.family = "ip6", .name = "nat"},
};

/* 'guard' precedes 'check': through fleetd.socket, a check would start a fleetd that the user has stopped. */
static struct task guard, check, docker;

static void publish(const char *findings)
{
    _cleanup_(closep) int directory = open(HOST_FINDINGS_DIRECTORY, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    const int r = directory < 0
                      ? -errno
                      : file_replace(directory, HOST_FINDINGS_FILE, findings, strlen(findings), 0644);

    if (r < 0)
        log_error("Cannot write " HOST_FINDINGS_DIRECTORY "/" HOST_FINDINGS_FILE ": %s", strerror(-r));
}

static void on_guarded(struct task *task, const char *output)
{
    if (streq(output, "active\n"))
        task_run_within(&check, 0);
    else
        task_run_within(&guard, RETRY_MS);
}

static void on_checked(struct task *task, const char *output)
{
    static struct verdicts verdicts;
    _cleanup_(freep) char *findings = verdicts_take(&verdicts, output);

    if (findings != NULL)
        publish(findings);
    task_run_within(&docker, 0);
    task_run_within(&guard, findings == NULL ? SOON_MS : findings[0] != '\0' ? RETRY_MS : REGULAR_MS);
}

static void on_listed(struct task *task, const char *output)
{
    udp_ports_update(&CONTAINER_OF(task, struct port_table, task)->ports, output);
}

static void on_rules_changed(const char *table, void *data)
{
    if (table != NULL && str_has_prefix(table, "fleet"))
        return;
    for (size_t i = 0; i < ARRAY_SIZE(port_tables); i++)
        if (table == NULL || streq(table, port_tables[i].name))
            task_run_within(&port_tables[i].task, BURST_MS);
    if (table == NULL || streq(table, "filter"))
        task_run_within(&docker, BURST_MS);
    task_run_within(&guard, SOON_MS);
}

/* A file in /proc has no time of its last change. */
static bool has_forwarding_changed(void)
{
    static char value;
    const char before = value;
    _cleanup_(closep) int fd = open("/proc/sys/net/ipv4/ip_forward", O_RDONLY | O_CLOEXEC);

    return fd >= 0 && read(fd, &value, 1) == 1 && value != before;
}

static void on_stamps_due(uv_timer_t *timer)
{
    if (has_forwarding_changed())
        task_run_within(&guard, SOON_MS);
    for (struct stamp *stamp = stamps; stamp < stamps + ARRAY_SIZE(stamps); stamp++) {
        struct stat status = {0};

        (void)stat(stamp->path, &status);
        if (status.st_ctim.tv_sec == stamp->changed.tv_sec &&
            status.st_ctim.tv_nsec == stamp->changed.tv_nsec)
            continue;
        stamp->changed = status.st_ctim;
        if (stamp->concerns_docker)
            task_run_within(&docker, 0);
        task_run_within(&guard, SOON_MS);
    }
}

int main(int argc, char **argv)
{
    uv_loop_t *loop = uv_default_loop();
    uv_timer_t stamp_timer;
    struct err err = {0};

    if (argc != 3) {
        fprintf(stderr, "usage: fleet-host FLEETCTL FLEET-DOCKER\n");
        return EXIT_FAILURE;
    }
    setenv(CONTAINER_TRIAL_OFF, "1", 1);
    guard = (struct task){.argv = {"systemctl", "is-active", "fleetd.service"}, .on_output = on_guarded};
    check = (struct task){.argv = {argv[1], "check-host", "-o", "json"}, .on_output = on_checked};
    docker = (struct task){.argv = {argv[2]}};
    task_init(&guard, loop);
    task_init(&check, loop);
    task_init(&docker, loop);
    for (struct port_table *table = port_tables; table < port_tables + ARRAY_SIZE(port_tables); table++) {
        table->task = (struct task){.argv = {"nft", "list", "table", table->family, table->name},
                                    .on_output = on_listed,
                                    .is_quiet = true};
        task_init(&table->task, loop);
    }
    if (table_watch_all(loop, on_rules_changed, NULL, &err) < 0)
        log_warn("Only the regular checks notice a change of the firewall: %s", err.text);
    on_rules_changed(NULL, NULL);
    uv_timer_init(loop, &stamp_timer);
    uv_timer_start(&stamp_timer, on_stamps_due, 0, STAMP_MS);
    return uv_run(loop, UV_RUN_DEFAULT);
}
