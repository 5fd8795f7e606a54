/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "units/health/visit.h"

#include <assert.h>
#include <strings.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "units/health/target.h"
#include "units/requirements.h"

char *visit_place(const char *name, const char *path)
{
    return name[0] == '*' ? xasprintf(VISIT_USER "%s%s", name + 1, path) : xasprintf("%s%s", name, path);
}

void visit_add_route(struct visit *visit, bool is_https, const char *name, const char *path, unsigned port)
{
    assert(visit->route == NULL);
    GROW(visit->routes, visit->route_capacity, visit->route_count + 1);
    visit->routes[visit->route_count++] = (struct visit_route){
        .is_https = is_https,
        .name = visit_place(name, ""),
        .path = xstrdup(path),
        .port = port,
    };
}

size_t visit_url_count(const struct publish_rules *rules)
{
    size_t count = 0;

    while (count < rules->count && rules->urls[count].redirect == NULL && rules->urls[count].entry_port == 0)
        count++;
    return count;
}

int visit_find_url(const struct publish_rules *rules, const struct published_url *url)
{
    int found = -1;

    for (size_t i = 0; i < visit_url_count(rules); i++) {
        const struct published_url *own = &rules->urls[i];

        if (!published_urls_have_same_place(own, url))
            continue;
        if (own->is_https == url->is_https)
            return (int)i;
        found = (int)i;
    }
    return found;
}

void visit_add_unit(struct visit *visit, const struct requirements *requirements)
{
    const struct publish_rules *rules = &requirements->publish;

    for (size_t i = 0; i < visit_url_count(rules); i++) {
        const struct published_url *url = &rules->urls[i];

        visit_add_route(visit, url->is_https, url->name, url->path,
                        published_url_port(url, &requirements->service));
    }
}

void visit_begin(struct visit *visit, size_t route)
{
    assert(route < visit->route_count);
    visit->route = &visit->routes[route];
    visit->target = xstrdup(visit->route->path);
}

void visit_done(struct visit *visit)
{
    for (size_t i = 0; i < visit->route_count; i++) {
        free(visit->routes[i].name);
        free(visit->routes[i].path);
    }
    free(visit->routes);
    free(visit->target);
    strlist_done(&visit->foreign);
    strlist_done(&visit->cookies);
    *visit = (struct visit){0};
}

/* ---- requests ---- */

static char *path_of(const char *target)
{
    return xstrndup(target, strcspn(target, "?"));
}

/* A request names no user: a program may create an account for one, and make the first its administrator. */
char *visit_request(const struct visit *visit)
{
    const struct visit_route *route = visit->route;
    struct strbuf text = {0};

    strbuf_addf(&text, "GET %s HTTP/1.1\r\nHost: %s\r\nUser-Agent: " VISIT_USER "\r\nAccept: */*\r\n",
                visit->target, route->name);
    if (visit->forwarded_for != NULL)
        strbuf_addf(
            &text,
            "X-Forwarded-Proto: %s\r\nX-Forwarded-Host: %s\r\nX-Real-IP: %s\r\nX-Forwarded-For: %s\r\n",
            route->is_https ? "https" : "http", route->name, visit->forwarded_for, visit->forwarded_for);
    for (size_t i = 0; i < visit->cookies.count; i++)
        strbuf_addf(&text, "%s%s", i == 0 ? "Cookie: " : "; ", visit->cookies.items[i]);
    if (visit->cookies.count > 0)
        strbuf_add(&text, "\r\n");
    strbuf_add(&text, "Connection: close\r\n\r\n");
    return strbuf_take(&text);
}

/* ---- where a redirect leads ---- */

/* Whether the text can be part of a request as it is. */
static bool is_plain(const char *text)
{
    for (const char *c = text; *c != '\0'; c++)
        if ((unsigned char)*c <= ' ' || (unsigned char)*c > '~' || *c == '\\')
            return false;
    return true;
}

/* RFC 3986, section 5.2.4. 'target' begins with a slash. */
static char *without_dot_segments(const char *target)
{
    char *plain = xmalloc(strlen(target) + 2);
    size_t size = 0;

    while (*target == '/') {
        const size_t length = 1 + strcspn(target + 1, "/?");
        const bool is_parent = length == 3 && str_has_prefix(target, "/..");

        if (is_parent)
            while (size > 0 && plain[--size] != '/')
                ;
        if (!is_parent && !(length == 2 && target[1] == '.')) {
            memcpy(plain + size, target, length);
            size += length;
        } else if (target[length] != '/') {
            plain[size++] = '/';
        }
        target += length;
    }
    memcpy(plain + size, target, strlen(target) + 1);
    return plain;
}

struct place {
    bool is_https;
    char *name, *target;
};

static void place_done(struct place *place)
{
    free(place->name);
    free(place->target);
}

/* Reads "HOST[:PORT][/PATH][?QUERY]". Another port than the scheme's stays in the name, which no route has.
 */
static void read_authority(const char *text, struct place *place)
{
    const size_t size = strcspn(text, "/?");
    const char *port = place->is_https ? ":443" : ":80";

    place->name = xstrndup(text, size);
    if (str_has_suffix(place->name, port))
        place->name[size - strlen(port)] = '\0';
    place->target = xasprintf("%s%s", text[size] == '/' ? "" : "/", text + size);
}

/* RFC 3986, section 5.2.2. Returns false for another scheme than http and https. */
static bool resolve(const struct visit *visit, const char *location, struct place *ret)
{
    _cleanup_(freep) char *base = path_of(visit->target);

    ret->is_https = visit->route->is_https;
    if (strncasecmp(location, "http://", 7) == 0 || strncasecmp(location, "https://", 8) == 0) {
        ret->is_https = location[4] != ':';
        location = strchr(location, '/');
    }
    if (location[strcspn(location, ":/?")] == ':')
        return false;
    if (str_has_prefix(location, "//")) {
        read_authority(location + 2, ret);
        return true;
    }
    if (location[0] == '/')
        base[0] = '\0';
    else if (location[0] != '?')
        strrchr(base, '/')[1] = '\0';
    ret->name = xstrdup(visit->route->name);
    ret->target = xasprintf("%s%s", base, location);
    return true;
}

/* As in the proxy, the longest path wins, and a request for http goes to https if only that is published. */
static const struct visit_route *find_route(const struct visit *visit, const struct place *place,
                                            const char *path)
{
    const struct visit_route *best = NULL;

    for (size_t i = 0; i < visit->route_count; i++) {
        const struct visit_route *route = &visit->routes[i];

        if (strcasecmp(route->name, place->name) != 0 || !published_path_is_within(path, route->path))
            continue;
        if (place->is_https && !route->is_https)
            continue;
        if (best == NULL || strlen(route->path) > strlen(best->path) ||
            (streq(route->path, best->path) && route->is_https == place->is_https))
            best = route;
    }
    return best;
}

static bool is_foreign(const struct visit *visit, const struct visit_route *route, const char *path)
{
    for (size_t i = 0; i < visit->foreign.count; i++) {
        const char *other = visit->foreign.items[i];

        if (!str_has_prefix(other, route->name))
            continue;
        other += strlen(route->name);
        if (other[0] == '/' && strlen(other) > strlen(route->path) && published_path_is_within(path, other))
            return true;
    }
    return false;
}

/* Returns false if the location is outside of the site. */
static bool follow(struct visit *visit, const char *location)
{
    _cleanup_(place_done) struct place place = {0};
    _cleanup_(freep) char *target = NULL, *path = NULL;
    const struct visit_route *route;

    if (location[0] == '\0' || !is_plain(location) || !resolve(visit, location, &place))
        return false;
    if (strlen(place.target) > VISIT_TARGET_MAX)
        return false;
    target = without_dot_segments(place.target);
    path = path_of(target);
    route = find_route(visit, &place, path);
    if (route == NULL || is_foreign(visit, route, path))
        return false;
    visit->route = route;
    free(visit->target);
    visit->target = TAKE_PTR(target);
    return true;
}

/* ---- responses ---- */

/* The value of a header with this name, up to one of the characters 'ends'; NULL: the line has another one.
 */
static char *header_value(const char *line, const char *name, const char *ends)
{
    size_t size;

    if (strncasecmp(line, name, strlen(name)) != 0)
        return NULL;
    line += strlen(name);
    line += strspn(line, " \t");
    for (size = strcspn(line, ends); size > 0 && (line[size - 1] == ' ' || line[size - 1] == '\t');)
        size--;
    return xstrndup(line, size);
}

/* A login often redirects until it gets its own cookie back. */
static void keep_cookie(struct visit *visit, const char *cookie)
{
    const size_t name_size = strcspn(cookie, "=") + 1;
    struct strlist kept = {0};
    size_t size = strlen(cookie);

    if (strchr(cookie, '=') == NULL || !is_plain(cookie) || size > VISIT_COOKIES_MAX)
        return;
    strlist_add(&kept, cookie);
    for (size_t i = 0; i < visit->cookies.count; i++) {
        const char *other = visit->cookies.items[i];

        if (strncmp(other, cookie, name_size) == 0)
            continue;
        size += strlen(other) + strlen("; ");
        if (size <= VISIT_COOKIES_MAX)
            strlist_add(&kept, other);
    }
    strlist_done(&visit->cookies);
    visit->cookies = kept;
}

static bool is_redirect(unsigned status)
{
    return (status >= 301 && status <= 303) || status == 307 || status == 308;
}

/* The empty line after the headers; NULL: it has not arrived. */
static const char *find_end(const char *status_line)
{
    for (const char *end = strchr(status_line, '\n'); end != NULL; end = strchr(end + 1, '\n'))
        if (end[1] == '\n' || (end[1] == '\r' && end[2] == '\n'))
            return end + 1;
    return NULL;
}

static enum visit_step read_redirect(struct visit *visit, const char *status_line, const char *end)
{
    _cleanup_(freep) char *location = NULL;

    for (const char *line = strchr(status_line, '\n') + 1; line < end; line = strchr(line, '\n') + 1) {
        _cleanup_(freep) char *cookie = header_value(line, "Set-Cookie:", ";\r\n");

        if (cookie != NULL)
            keep_cookie(visit, cookie);
        if (location == NULL)
            location = header_value(line, "Location:", "#\r\n");
    }
    if (location == NULL || !follow(visit, location))
        return VISIT_ENDS;
    if (++visit->redirects <= VISIT_REDIRECTS_MAX)
        return VISIT_FOLLOWS;
    visit->status = URL_STATUS_LOOP;
    return VISIT_ENDS;
}

enum visit_step visit_read(struct visit *visit, const char *text)
{
    const enum visit_step incomplete = strlen(text) < VISIT_HEAD_MAX ? VISIT_READS : VISIT_ENDS;
    const char *line, *end;
    unsigned status;

    visit->status = URL_STATUS_CLOSED;
    if (health_response_judge(text, &line) == HEALTH_RESPONSE_INCOMPLETE)
        return incomplete;
    status = health_response_status(line);
    if (status < 200)
        return VISIT_ENDS;
    visit->status = status;
    if (!is_redirect(status))
        return VISIT_ENDS;
    end = find_end(line);
    return end != NULL ? read_redirect(visit, line, end) : incomplete;
}
