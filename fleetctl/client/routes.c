/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/client/routes.h"

#include <errno.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetctl/client/remembered.h"
#include "fleetctl/client/ssh.h"
#include "fleetctl/output/output.h"

static _Atomic size_t last_route; /* In a list from the options. */

static bool names_address(const struct ctl_options *o)
{
    return o->tunnel != NULL || !streq(o->endpoint, OPTIONS_ENDPOINT_DEFAULT) ||
           ctl_options_given(o, "endpoint") != NULL ||
           ((getenv("FLEETCTL_ENDPOINT") ?: "")[0] != '\0' && ctl_options_given(o, "cluster") == NULL);
}

/* A server's commands must not go to another cluster while its fleetd is stopped. */
static bool has_fleetd(void)
{
    const char *const paths[] = {&OPTIONS_ENDPOINT_DEFAULT[strlen("unix://")], "/usr/sbin/fleetd",
                                 "/usr/bin/fleetd", "/usr/local/sbin/fleetd", "/usr/local/bin/fleetd"};

    for (size_t i = 0; i < ARRAY_SIZE(paths); i++)
        if (access(paths[i], F_OK) == 0)
            return true;
    return false;
}

/* The last host is used even if it should be avoided, so that it can be removed. */
static void avoid_hosts(struct remembered *cluster, const struct strlist *words)
{
    _cleanup_(strlist_done) struct strlist all = {0}, removed = {0};

    strlist_copy(&all, &cluster->hosts);
    remembered_remove(cluster, words, &removed);
    if (cluster->hosts.count == 0)
        strlist_copy(&cluster->hosts, &all);
}

/* Without a tunnel, *ret has no hosts. */
static int find_hosts(const struct ctl_options *o, struct remembered *ret, struct err *err)
{
    _cleanup_(freep) char *path = NULL;
    int r;

    if (o->tunnel != NULL && o->tunnel[0] != '\0') {
        strlist_add_split(&ret->hosts, o->tunnel, ',');
        avoid_hosts(ret, &o->avoided);
        return ret->hosts.count > 0 ? 0 : err_set(err, -EINVAL, "--tunnel: \"%s\" has no host", o->tunnel);
    }
    if (names_address(o) || (o->cluster == NULL && has_fleetd()))
        return 0;
    r = remembered_read(o->cluster, ret, err);
    if (r > 0 && ret->id == NULL)
        return err_set(err, -EINVAL, "the setup of the cluster \"%s\" has not ended: repeat fleetctl setup",
                       ret->name);
    if (r > 0 && ret->hosts.count == 0)
        return err_set(
            err, -EINVAL,
            "no host of the cluster \"%s\" is remembered: name one with fleetctl setup --cluster=%s HOST",
            ret->name, ret->name);
    if (r > 0) {
        remembered_sort(ret);
        avoid_hosts(ret, &o->avoided);
    }
    if (r != 0 || o->cluster == NULL)
        return r;
    path = remembered_path(o->cluster);
    return err_set(err, -EINVAL, "no cluster is remembered as \"%s\": %s does not exist", o->cluster, path);
}

static int check_hosts(const struct ctl_options *o, const struct remembered *cluster, struct err *err)
{
    _cleanup_(freep) char *path = cluster->name != NULL ? remembered_path(cluster->name) : NULL;
    _cleanup_(strlist_done) struct strlist words = {0};

    for (size_t i = 0; i < cluster->hosts.count; i++)
        if (ssh_add_words(o, (const char *[]){NULL}, cluster->hosts.items[i], &words, err) < 0)
            return err_prefix(err, -EINVAL, "%s", path ?: "--tunnel");
    return 0;
}

static int add_route(struct api_routes *routes, const char *url, const char *tunnel, struct err *err)
{
    struct api_route *route = &routes->items[routes->count];
    int r = endpoint_parse(url, &route->endpoint, err);

    if (r >= 0 && endpoint_is_plain(&route->endpoint) && !endpoint_is_plain(&routes->items[0].endpoint))
        r = err_set(err, -EINVAL, "%s is plain HTTP, and the first endpoint is not", route->endpoint.where);
    if (r < 0) {
        endpoint_done(&route->endpoint);
        return r;
    }
    if (tunnel != NULL) {
        _cleanup_(freep) char *where = route->endpoint.where;

        route->endpoint.where = xasprintf("%s through %s", where, tunnel);
        route->tunnel = xstrdup(tunnel);
    }
    routes->has_tls |= route->endpoint.tls;
    routes->count++;
    return 0;
}

int api_routes_find(const struct ctl_options *o, struct api_routes *ret, struct err *err)
{
    _cleanup_(remembered_done) struct remembered cluster = {0};
    _cleanup_(strlist_done) struct strlist urls = {0};

    if (find_hosts(o, &cluster, err) < 0 || check_hosts(o, &cluster, err) < 0)
        return -EINVAL;
    if (cluster.hosts.count == 0)
        strlist_take(&cluster.hosts, NULL);
    strlist_add_split(&urls, o->endpoint, ',');
    if (urls.count == 0)
        strlist_add(&urls, "");
    ret->cluster_id = TAKE_PTR(cluster.id);
    ret->cluster_name = TAKE_PTR(cluster.name);
    ret->items = xcalloc(urls.count * cluster.hosts.count, sizeof *ret->items);
    for (size_t i = 0; i < urls.count; i++)
        for (size_t j = 0; j < cluster.hosts.count; j++) {
            struct err why = {0};

            if (add_route(ret, urls.items[i], cluster.hosts.items[j], &why) == 0)
                continue;
            if (i == 0) /* Versions before 3.2.0 have read only this one. */
                return err_set(err, -EINVAL, "%s", why.text);
            print_warning("an endpoint is ignored: %s", why.text);
            break;
        }
    return 0;
}

void api_routes_done(struct api_routes *routes)
{
    for (size_t i = 0; i < routes->count; i++) {
        endpoint_done(&routes->items[i].endpoint);
        free(routes->items[i].tunnel);
    }
    free(routes->items);
    free(routes->cluster_id);
    free(routes->cluster_name);
}

size_t api_routes_first(const struct api_routes *routes)
{
    return routes->cluster_name != NULL ? 0 : last_route % routes->count;
}

void api_routes_prefer(const struct api_routes *routes, size_t index)
{
    if (routes->cluster_name != NULL)
        remembered_prefer(routes->cluster_name, routes->items[index].tunnel);
    else
        last_route = index;
}

int api_routes_check_member(struct api_routes *routes, const char *where, const json_t *status,
                            struct err *err)
{
    const char *id = json_string_value(json_object_get(status, "cluster"));

    if (id == NULL && routes->cluster_id == NULL) /* The role releaser does not see it. */
        return 0;
    if (id == NULL || id[0] == '\0')
        return err_set(err, -ENOLINK, "fleetd at %s belongs to no cluster", where);
    if (routes->cluster_id == NULL)
        routes->cluster_id = xstrdup(id);
    if (!streq(id, routes->cluster_id))
        return err_set(err, -ENOLINK, "fleetd at %s belongs to the cluster %.64s, not to %s", where, id,
                       routes->cluster_id);
    return 0;
}

int api_routes_require_one(struct ctl_options *o, struct err *err)
{
    char *comma = strchr(o->endpoint, ',');

    if (strchr(o->tunnel ?: "", ',') != NULL || (o->cluster != NULL && !names_address(o)))
        return err_set(err, -EINVAL,
                       "this command acts on one host, so it takes no cluster or list: run it there, or use "
                       "--tunnel=HOST");
    if (comma != NULL) {
        *comma = '\0';
        print_warning("multiple endpoints provided but only the first (%s) is used", o->endpoint);
    }
    if (o->tunnel == NULL)
        o->tunnel = xstrdup(""); /* Keeps a remembered cluster out. */
    return 0;
}
