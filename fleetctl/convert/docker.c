/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/convert/docker.h"

#include <errno.h>

#include "fleetctl/convert/variables.h"
#include "units/quadlet/values.h"

#define VOLUMES "/var/lib/docker/volumes/"

const char *docker_project_name(struct project *p, const char *name)
{
    struct strbuf result = {0};

    for (const char *c = project_lower(p, name); *c != '\0'; c++)
        if (strchr(result.size > 0 ? LOWER_CASE DIGITS "_-" : LOWER_CASE DIGITS, *c) != NULL)
            strbuf_add_bytes(&result, c, 1);
    return project_keep(p, strbuf_take(&result));
}

const char *docker_text(const json_t *object, const char *key)
{
    return json_string_value(json_object_get(object, key)) ?: "";
}

/* Runs the words of 'command' with the lines of 'arguments'. */
static const char *ask(struct project *p, const char *command, const char *arguments)
{
    _cleanup_(strlist_done) struct strlist words = {0};

    strlist_add_split(&words, command, ' ');
    strlist_add_split(&words, arguments, '\n');
    return p->ask_docker != NULL ? p->ask_docker(p, &words) : NULL;
}

const json_t *docker_config(const json_t *container, const char *key)
{
    return json_object_get(json_object_get(container, "Config"), key);
}

const char *docker_label(struct project *p, const json_t *container, const char *key)
{
    return docker_text(docker_config(container, "Labels"), project_text(p, "com.docker.compose.%s", key));
}

static const char *name_of(const json_t *container)
{
    const char *name = docker_text(container, "Name");

    return name + (name[0] == '/');
}

bool docker_is_running(const json_t *container)
{
    return json_is_true(json_object_get(json_object_get(container, "State"), "Running"));
}

static bool is_own_directory(struct project *p, const char *path)
{
    _cleanup_(project_file_done) struct project_file file = {0};

    return path[0] == '/' && p->read(path, 0, &file) == 0 && streq(file.real_path ?: "", p->real_directory);
}

/* Compose takes a project's name also from "-p", and any file may claim any name. */
static void check_name(struct project *p, struct draft *top)
{
    const char *other_name = NULL, *other_directory = NULL;
    const struct position at = {p->file_name, 0};
    const json_t *container;
    size_t i;

    json_array_foreach (p->containers, i, container) {
        const char *name = docker_label(p, container, "project"),
                   *directory = docker_label(p, container, "project.working_dir");
        const bool has_name = streq(name, p->docker_name), is_here = is_own_directory(p, directory);

        if (has_name && is_here)
            return;
        if (has_name && directory[0] != '\0')
            other_directory = directory;
        else if (is_here && strstr(docker_label(p, container, "project.config_files"), p->file_name) != NULL)
            other_name = name;
    }
    if (other_name != NULL)
        draft_note(top, NOTE_BLOCKER, at,
                   "Docker runs this file as the project %s, so the commands lack its data, and do not stop "
                   "it: set COMPOSE_PROJECT_NAME to that name, and convert again",
                   other_name);
    if (other_directory != NULL)
        draft_note(top, NOTE_WARNING, at,
                   "Docker's project %s is from %s, and the commands stop it and copy its volumes: if that "
                   "is this application, convert it there, or else change the name",
                   p->docker_name, other_directory);
}

/* The name of the container's service; NULL: it is no service of this project. */
static const char *service_of(struct project *p, const json_t *container)
{
    const json_t *labels = docker_config(container, "Labels");

    return streq(docker_text(labels, "com.docker.compose.project"), p->docker_name) &&
                   !streq(docker_text(labels, "com.docker.compose.oneoff"), "True")
               ? docker_text(labels, "com.docker.compose.service")
               : NULL;
}

/* When Docker starts, only "unless-stopped" and "no" respect an earlier "docker stop". For "on-failure", the
 * exit status after the stop's signal may count as a failure. */
static void read_restart_policy(struct draft *d, const json_t *container)
{
    struct project *p = d->project;
    const json_t *policy = json_object_get(json_object_get(container, "HostConfig"), "RestartPolicy");
    const json_int_t attempts = json_integer_value(json_object_get(policy, "MaximumRetryCount"));
    const char *name = policy != NULL ? docker_text(policy, "Name") : node_get_text(p, d->node, "restart");

    if (streq(name, "always") || streq(name, "on-failure"))
        variable_set(&p->revived, name_of(container),
                     attempts > 0 ? project_text(p, "%s:%" JSON_INTEGER_FORMAT, name, attempts) : name,
                     d->node->at);
}

json_t *docker_networks(const json_t *container)
{
    return json_object_get(json_object_get(container, "NetworkSettings"), "Networks");
}

/* Docker's own networks have no names. Older versions list the container's short id among the aliases. */
void docker_list_names(const json_t *container, const char *network, struct strlist *ret)
{
    enum { SHORT_ID = 12 };
    const json_t *endpoint = json_object_get(docker_networks(container), network), *alias;
    size_t i;

    if (endpoint == NULL || matches_any(network, "bridge host none"))
        return;
    strlist_add(ret, name_of(container));
    json_array_foreach (json_object_get(endpoint, "Aliases"), i, alias)
        if (json_is_string(alias) &&
            strncmp(json_string_value(alias), docker_text(container, "Id"), SHORT_ID) != 0)
            strlist_add(ret, json_string_value(alias));
}

/* It is found by its id, because its tag may have moved on this computer, too. */
static void read_image(struct draft *d)
{
    const char *id = docker_text(d->container, "Image");
    json_auto_t *images = NULL;

    if (!quadlet_digest_is_valid(id))
        return;
    images = json_loads(ask(d->project, "image inspect", id) ?: "", 0, NULL);
    d->image = json_incref(json_array_get(images, 0));
    if (d->image == NULL)
        draft_note(d, NOTE_WARNING, d->node->at,
                   "Docker no longer has the image that %s runs, so the cluster may start another version on "
                   "its data: write the exact version into Image=",
                   d->node->key);
}

/* A container reaches its host at the gateway of each network. That of "bridge" is known without Docker. */
static void read_gateways(struct draft *d)
{
    json_t *networks = docker_networks(d->container), *network;
    const char *name;

    json_object_foreach (networks, name, network)
        if (!streq(name, "bridge") && docker_text(network, "Gateway")[0] != '\0')
            variable_set(&d->project->addresses, docker_text(network, "Gateway"), "host.docker.internal",
                         d->node->at);
}

void docker_read(struct project *p, struct draft *top)
{
    const char *ids = ask(p, "ps --all --quiet", "");
    const json_t *container;
    size_t i;

    if (ids == NULL)
        return;
    p->containers =
        ids[0] != '\0' ? json_loads(ask(p, "container inspect", ids) ?: "", 0, NULL) : json_array();
    if (p->containers == NULL)
        project_fail(p, (struct position){"docker container inspect", 0},
                     "it has failed, so the containers and their data are unknown: convert again");
    check_name(p, top);
    json_array_foreach (p->containers, i, container) {
        const char *service = service_of(p, container);
        struct draft *d = name_map_get(&p->services, service ?: "");

        if (d == NULL && service != NULL && docker_is_running(container) &&
            name_map_get(&p->proxies, service) == NULL)
            draft_note(top, NOTE_WARNING, (struct position){p->file_name, 0},
                       "Docker also runs %s in this project, which is neither converted nor stopped: set "
                       "COMPOSE_PROFILES or COMPOSE_FILE as for docker compose, and convert again",
                       service);
        if (d == NULL)
            continue;
        if (!docker_is_running(d->container))
            d->container = container;
        read_restart_policy(d, container);
        read_gateways(d);
        if (docker_is_running(container))
            name_set_add(&p->running, name_of(container));
    }
    NAME_MAP_FOREACH (struct draft, d, &p->services)
        read_image(d);
}

/* The other variables of a proxy are mostly passwords, which the conversion must not learn. */
static struct node *as_service(struct project *p, const json_t *container)
{
    json_t *variables = json_array(), *volumes = json_array(), *ports = json_array(), *item, *bindings;
    json_auto_t *service =
        json_pack("{s:O*, s:O*, s:O*, s:o, s:o, s:o}", "image", docker_config(container, "Image"), "command",
                  json_object_get(container, "Args"), "labels", docker_config(container, "Labels"),
                  "environment", variables, "volumes", volumes, "ports", ports);
    const char *name = project_text(p, "the container %s", name_of(container)), *port, *text;
    struct node *node;
    size_t i;

    json_array_foreach (docker_config(container, "Env"), i, item)
        if (str_has_prefix(json_string_value(item) ?: "", "TRAEFIK_"))
            json_array_append(variables, item);
    json_array_foreach (json_object_get(container, "Mounts"), i, item)
        json_array_append_new(volumes, json_pack("{s:s, s:s}", "source", docker_text(item, "Source"),
                                                 "target", docker_text(item, "Destination")));
    json_object_foreach (json_object_get(json_object_get(container, "HostConfig"), "PortBindings"), port,
                         bindings)
        json_array_foreach (bindings, i, item)
            json_array_append_new(
                ports,
                json_sprintf(strchr(docker_text(item, "HostIp"), ':') != NULL ? "[%s]:0:%.*s" : "%s:0:%.*s",
                             docker_text(item, "HostIp"), (int)strcspn(port, "/"), port));
    json_object_set_new(service, "network_mode",
                        json_string(docker_text(json_object_get(container, "HostConfig"), "NetworkMode")));
    text = project_keep(p, json_dumps(service, JSON_INDENT(1)));
    node = node_parse(p, name, text, strlen(text));
    if (node != NULL) {
        node->key = name;
        node->at.line = 0;
    }
    return node;
}

void docker_find_running(struct project *p, const char *image, struct name_map *ret)
{
    const json_t *container;
    size_t i;

    json_array_foreach (p->containers, i, container) {
        _cleanup_(freep) char *repository =
            quadlet_repository(json_string_value(docker_config(container, "Image")) ?: "");
        struct node *node = docker_is_running(container) && streq(basename(repository), image)
                                ? as_service(p, container)
                                : NULL;

        if (node != NULL)
            *NAME_MAP_ENSURE(ret, node->key, struct draft) = (struct draft){.project = p, .node = node};
    }
}

bool docker_copy_health_check(struct draft *d)
{
    static const char *const durations[][2] = {
        {"Interval", "interval"}, {"Timeout", "timeout"}, {"StartPeriod", "start_period"}};
    enum { NS_PER_MS = 1000000 };
    struct project *p = d->project;
    const json_t *given = docker_config(d->container, "Healthcheck");
    json_auto_t *check = json_pack("{s:O, s:O*}", "test", json_object_get(given, "Test"), "retries",
                                   json_object_get(given, "Retries"));
    struct node *node, *own = node_child(d->node, "healthcheck");
    const char *text;

    if (check == NULL)
        return false;
    for (size_t i = 0; i < ARRAY_SIZE(durations); i++) {
        const json_int_t ms = json_integer_value(json_object_get(given, durations[i][0])) / NS_PER_MS;

        if (ms > 0)
            json_object_set_new(check, durations[i][1], json_sprintf("%" JSON_INTEGER_FORMAT "ms", ms));
    }
    text = project_keep(p, json_dumps(check, 0));
    node = node_parse(p, project_text(p, "the container %s", name_of(d->container)), text, strlen(text));
    if (node == NULL)
        return false;
    node->key = "healthcheck";
    if (own != NULL) { /* The container has its times, too. */
        own->key = "x-healthcheck";
        node_clear(own);
    }
    node_add_copy(p, d->node, node);
    return true;
}

/* Docker calls each stopped container unhealthy, so the log of its last checks decides. */
bool docker_check_fails(struct draft *d)
{
    const json_t *health = json_object_get(json_object_get(d->container, "State"), "Health"),
                 *log = json_object_get(health, "Log"), *run;
    const bool runs = docker_is_running(d->container);
    const struct position at = (node_child(d->node, "healthcheck") ?: d->node)->at;
    size_t i;

    if (health == NULL || streq(docker_text(health, "Status"), "healthy"))
        return false;
    json_array_foreach (log, i, run)
        if (json_integer_value(json_object_get(run, "ExitCode")) == 0 &&
            !(runs && streq(docker_text(health, "Status"), "unhealthy")))
            return false;
    if (json_array_size(log) > 0)
        draft_note(
            d, NOTE_WARNING, at,
            "the healthcheck of %s is left out, because it fails under Docker, and would keep the unit from "
            "starting: docker inspect %s shows why; to keep the check, convert again when it passes",
            d->node->key, name_of(d->container));
    else if (runs)
        draft_note(d, NOTE_WARNING, at,
                   "the healthcheck of %s has not run under Docker yet, and the unit starts only if it "
                   "passes: wait until docker ps shows a result, and convert again",
                   d->node->key);
    return json_array_size(log) > 0;
}

/* This runs nothing in the container, and also works for a stopped one. */
bool docker_list_image_volumes(struct draft *d, struct strlist *ret)
{
    struct project *p = d->project;
    json_auto_t *images =
        json_loads(ask(p, "image inspect --", node_get_text(p, d->node, "image")) ?: "", 0, NULL);
    const json_t *value;
    const char *path;

    json_object_foreach ((json_t *)docker_config(json_array_get(images, 0), "Volumes"), path, value)
        strlist_add(ret, path);
    return json_array_size(images) > 0;
}

bool docker_has_shell(const struct draft *d)
{
    return d->container != NULL &&
           ask(d->project, "cp --follow-link --",
               project_text(d->project, "%s:/bin/sh\n-", name_of(d->container))) != NULL;
}

void docker_list_added_files(struct draft *d, struct strlist *ret)
{
    _cleanup_(strlist_done) struct strlist lines = {0};

    if (d->container != NULL)
        strlist_add_split(&lines, ask(d->project, "diff --", name_of(d->container)) ?: "", '\n');
    for (size_t i = 0; i < lines.count; i++)
        if (str_has_prefix(lines.items[i], "A /"))
            strlist_add(ret, lines.items[i] + strlen("A "));
    strlist_sort(ret);
}

/* NULL: Docker's answer is no path. */
static const char *ask_for_path(struct project *p, const char *command, const char *argument)
{
    const char *path = ask(p, command, argument) ?: "";

    return path[0] == '/' ? project_keep(p, xstrndup(path, strcspn(path, "\n"))) : NULL;
}

const char *docker_named_volume(struct project *p, const char *name)
{
    _cleanup_(project_file_done) struct project_file file = {0};
    const char *path = project_text(p, VOLUMES "%s/_data", name);
    int r;

    if (strchr("._-", name[0]) != NULL || name[strspn(name, WORD_CHARACTERS "._-")] != '\0')
        return NULL;
    if (p->containers != NULL)
        return ask_for_path(p, "volume inspect --format {{.Mountpoint}}", name);
    r = p->read(path, 0, &file); /* Docker may be stopped, or closed to this user. */
    return r == 0 || r == -EACCES ? path : NULL;
}

const char *docker_volume_device(struct project *p, const char *name)
{
    return ask_for_path(p, "volume inspect --format {{.Options.device}} --", name);
}

const char *docker_mounted_volume(const struct draft *d, const char *target)
{
    const json_t *mount;
    size_t i;

    json_array_foreach (json_object_get(d->container, "Mounts"), i, mount)
        if (streq(docker_text(mount, "Type"), "volume") && docker_text(mount, "Source")[0] == '/' &&
            streq(docker_text(mount, "Destination"), target))
            return docker_text(mount, "Source");
    return NULL;
}

/* Docker shows a source as it was given, with its links. */
static const char *real_source(struct project *p, json_t *mount)
{
    _cleanup_(project_file_done) struct project_file file = {0};
    const char *source = docker_text(mount, "Source");

    if (json_object_get(mount, "RealSource") == NULL) {
        p->read(source, 0, &file);
        json_object_set_new(mount, "RealSource", json_string_nocheck(file.real_path ?: source));
    }
    return docker_text(mount, "RealSource");
}

bool docker_has_mount(const struct draft *d, const char *real_path)
{
    json_t *mount;
    size_t i;

    json_array_foreach (json_object_get(d->container, "Mounts"), i, mount)
        if (streq(real_source(d->project, mount), real_path))
            return true;
    return false;
}

bool docker_is_other(struct project *p, const json_t *container)
{
    const char *service = service_of(p, container),
               *project = docker_text(docker_config(container, "Labels"), "com.docker.compose.project");

    if (service != NULL &&
        (name_map_get(&p->services, service) != NULL || name_map_get(&p->proxies, service) != NULL))
        return false;
    return docker_is_running(container) || (project[0] != '\0' && !streq(project, p->docker_name));
}

void docker_list_sharers(struct project *p, const char *real_path, bool is_written, struct name_map *ret)
{
    json_t *container, *mount;
    size_t i, j;

    json_array_foreach (p->containers, i, container) {
        if (!docker_is_other(p, container))
            continue;
        json_array_foreach (json_object_get(container, "Mounts"), j, mount) {
            const char *other = real_source(p, mount);

            if (other[0] == '/' && (is_written || !json_is_false(json_object_get(mount, "RW"))) &&
                (streq(other, real_path) || is_below(other, real_path) || is_below(real_path, other)))
                variable_set(ret, other, name_of(container), p->root->at);
        }
    }
}
