/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/convert/defaults.h"
#include "fleetctl/convert/placeholders.h"
#include "fleetctl/convert/variables.h"

#include <ctype.h>

#define TMPFS_OPTIONS "ro rw *exec *suid *dev size=* mode=* noatime noswap"

static bool has_line(const struct draft *d, const char *pattern)
{
    NAME_SET_FOREACH (line, &d->lines[IN_OWN])
        if (matches_any(project_lower(d->project, line->name), pattern))
            return true;
    return false;
}

/* Podman makes an added capability effective for any user, and Docker only for root. */
static void add_capabilities(struct draft *d)
{
    static const char *const names[] = {"NET_RAW", "AUDIT_WRITE", "MKNOD"};
    struct project *p = d->project;
    const char *user = node_get_text(p, d->node, "user");
    const size_t count = user[0] == '\0' || matches_any(user, "0 0:* root root:*") ? ARRAY_SIZE(names) : 1;
    _cleanup_(strlist_done) struct strlist kept = {0};

    for (size_t i = 0; i < count; i++)
        if (!has_line(d, project_text(p, "*capability=all *capability=*%s podmanargs=--privileged*",
                                      project_lower(p, names[i]))))
            strlist_add(&kept, names[i]);
    draft_add_text(d, d->node->at, "AddCapability", project_keep(p, strlist_join(&kept, " ")));
}

void defaults_add(struct draft *d)
{
    const struct position at = d->node->at;

    add_capabilities(d);
    if (!has_line(d, "network=host") && !has_line(d, "sysctl=*unprivileged_port_start=*"))
        draft_add_word(d, at, "Sysctl", "net.ipv4.ip_unprivileged_port_start=0");
    if (!has_line(d, "network=host userns=*") && !has_line(d, "sysctl=*ping_group_range=*"))
        draft_add_word(d, at, "Sysctl", "net.ipv4.ping_group_range=0 2147483647");
    /* Some versions of Podman and its runtimes turn "no limit" into a limit of one process. */
    if (!has_line(d, "pidslimit=*"))
        draft_note(
            d, has_line(d, "ulimit=nproc=*") ? NOTE_WARNING : NOTE_COMMENT, at,
            "unlike Docker, Podman limits %s to 2048 processes and threads: for more, add `PidsLimit=`",
            d->node->key);
    draft_add(d, at, IN_FLEET, "FleetVariables", "no");
}

/* Whether a line that is no comment has the address. A range such as 172.17.0.1/16 does not count. */
static bool has_address(const char *text, const char *address)
{
    for (const char *line = text; *line != '\0'; line += strspn(line, "\n")) {
        const char *end = strchrnul(line, '\n'), *c = line + strspn(line, " \t");

        for (c = strchr("#;", *c) == NULL ? c : end;
             (c = memmem(c, (size_t)(end - c), address, strlen(address))) != NULL; c++) {
            const char *after = c + strlen(address);

            if ((c == text || !isdigit((unsigned char)c[-1])) &&
                !isdigit((unsigned char)after[*after == '/']))
                return true;
        }
        line = end;
    }
    return false;
}

void defaults_read_text(struct draft *d, struct position at, const char *what, const char *text)
{
    static const struct {
        const char *address, *meaning;
    } addresses[] = {
        {"127.0.0.11",
         "Docker's resolver, which the cluster lacks: remove that address, so that the names of services "
         "come from /etc/hosts; for nginx, remove the line \"resolver\", and write the names without "
         "variables and without \"resolve\""},
        {"172.17.0.1", "the host's address under Docker: write host.docker.internal"},
    };
    struct project *p = d->project;

    if (d->mentions.size >= COMPOSE_FILE_MAX)
        return;
    if (p->is_direct) /* A secret URL names a service, too. */
        text = placeholders_resolve(p, text).value ?: text;
    strbuf_addf(&d->mentions, "%s\n", text);
    for (size_t i = 0; i < ARRAY_SIZE(addresses); i++)
        if (has_address(text, addresses[i].address))
            draft_note(d, NOTE_BLOCKER, at, "%s has %s, %s", what, addresses[i].address,
                       addresses[i].meaning);
    NAME_MAP_FOREACH (struct variable, service, &p->addresses)
        if (project_spend(p, at, 1 + strlen(text) / 64) && has_address(text, name_map_name(service)))
            draft_note(d, NOTE_BLOCKER, at, "%s has %s, an address in a network of Docker: write the name %s",
                       what, name_map_name(service), service->value);
}

/* Podman has no uid= and gid=, but "U" gives the directory to the container's user. Docker copies none of the
 * image's files, and has noexec by default. */
void defaults_add_tmpfs(struct draft *d, struct position at, const char *text)
{
    struct project *p = d->project;
    char *rest = project_keep(p, xstrdup(text)),
         *group = project_keep(p, xstrdup(node_get_text(p, d->node, "user")));
    const char *target = strsep(&rest, ":"), *user = strsep(&group, ":"), *options = "";
    bool is_owned = false;

    for (const char *option; (option = strsep(&rest, ",")) != NULL && project_spend(p, at, strlen(options));)
        if (user[0] != '\0' && streq(option, project_text(p, "uid=%s", user)))
            is_owned = true;
        else if (is_harmless(option, TMPFS_OPTIONS))
            options = project_text(p, "%s%s%s", options, option, option[0] != '\0' ? "," : "");
        else if (!matches_any(option, "uid=0 gid=0 relatime") &&
                 !(streq(option, project_text(p, "gid=%s", group ?: user)) && strstr(text, "uid=") != NULL))
            draft_note(d, NOTE_BLOCKER, at,
                       "the option %s of the tmpfs %s has no equivalent: %s" AND_CONVERT_AGAIN, option,
                       target,
                       matches_any(option, "?id=*") ? "set user to its uid and gid, or write mode=1777"
                                                    : "remove it");
    name_set_add(&d->targets, target);
    if (strcasestr(options, "exec,") == NULL)
        options = project_text(p, "%snoexec,", options);
    if (target[0] != '\0')
        draft_add_text(d, at, "Tmpfs",
                       project_text(p, "%s:%s%snotmpcopyup", target, options, is_owned ? "U," : ""));
}
