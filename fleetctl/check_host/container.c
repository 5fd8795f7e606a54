/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/check_host/container.h"

#include <errno.h>
#include <ftw.h>
#include <stdio.h>
#include <sys/stat.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/libexec.h"
#include "base/podman_runtime.h"
#include "fleetctl/program.h"
#include "protocol/container_trial.h"

#define PODMAN_MS 30000u
#define WALK_FDS  8

static int remove_entry(const char *path, const struct stat *status, int kind, struct FTW *walk)
{
    remove(path);
    return 0;
}

static int run_podman(const char *const *argv, struct strbuf *output)
{
    _cleanup_(freep) char *path = xasprintf("PATH=%s", getenv("PATH"));

    return program_run(argv, (const char *const[]){path, "LC_ALL=C", NULL}, PODMAN_MS, output, output);
}

/* Warnings come first. The caller owns the line. */
static char *last_line(struct strbuf *output)
{
    const char *start;

    while (output->size > 0 && output->text[output->size - 1] == '\n')
        output->text[--output->size] = '\0';
    if (output->size == 0)
        return xstrdup("Podman has failed without a message");
    start = strrchr(output->text, '\n');
    return xstrdup(start != NULL ? start + 1 : output->text);
}

/* The container's only file is fleet-health, which is linked statically. A network would switch on the host's
 * forwarding, and SELinux would want a label on the root directory. */
static struct container_trial run_in(const char *root)
{
    _cleanup_(strbuf_done) struct strbuf output = {0}, ignored = {0};
    const char *name = basename(root);
    _cleanup_(strlist_done) struct strlist argv = {0};
    int r;

    strlist_add_split(&argv,
                      "podman --events-backend=none run --rm --network=none --log-driver=none "
                      "--security-opt=no-new-privileges --security-opt=label=disable",
                      ' ');
    if (podman_prefers_runc())
        strlist_add(&argv, PODMAN_RUNC_FLAG);
    strlist_take(&argv, xasprintf("--name=%s", name));
    strlist_take(&argv, xasprintf("--volume=%s/fleet-health:/trial:ro", libexec_directory()));
    strlist_add(&argv, "--rootfs");
    strlist_add(&argv, root);
    strlist_add(&argv, "/trial");
    strlist_add(&argv, CONTAINER_TRIAL_VERB);
    strlist_take(&argv, NULL);
    r = run_podman((const char *const *)argv.items, &output);
    if (r == 0)
        return (struct container_trial){.result = TRIAL_WORKS};
    run_podman((const char *const[]){"podman", "rm", "--force", "--ignore", "--time=0", name, NULL},
               &ignored);
    if (r == CONTAINER_TRIAL_NO_SIGNALS)
        return (struct container_trial){.result = TRIAL_CANNOT_SIGNAL};
    return (struct container_trial){TRIAL_DOES_NOT_START,
                                    r < 0 ? xasprintf("podman: %s", strerror(-r)) : last_line(&output)};
}

struct container_trial container_trial_run(void)
{
    char root[] = "/run/fleet-check-host-XXXXXX";
    struct container_trial trial;

    if (mkdtemp(root) == NULL)
        return (struct container_trial){TRIAL_DOES_NOT_START,
                                        xasprintf("cannot create a directory in /run: %s", strerror(errno))};
    trial = run_in(root);
    nftw(root, remove_entry, WALK_FDS, FTW_DEPTH | FTW_PHYS | FTW_MOUNT);
    return trial;
}
