/* SPDX-License-Identifier: Apache-2.0 */
/* convert: reads a Compose file, and writes a unit directory. It writes all files or none, and replaces none.
 */
#include <config.h>

#include "fleetctl/convert/load.h"
#include "fleetctl/output/output.h"
#include "fleetctl/verbs.h"

static void print_results(struct project *p)
{
    _cleanup_(strbuf_done) struct strbuf absent = {0};

    NAME_SET_FOREACH (blocker, &p->blockers)
        print_error("Error: %s", blocker->name);
    NAME_MAP_FOREACH (struct project_file, file, &p->files)
        if (!file->is_directory)
            print_line("Wrote %s%s", p->output, name_map_name(file));
    NAME_SET_FOREACH (remark, &p->remarks)
        print_line("%s", remark->name);
    NAME_SET_FOREACH (name, &p->absent)
        strbuf_addf(&absent, "%s%s", absent.size > 0 ? ", " : "", name->name);
    if (absent.size > 0)
        print_line("This computer has no data of these volumes, so they start empty: %s", absent.text);
    if (name_map_count(&p->imports) > 0 && p->containers == NULL)
        print_line("Docker does not run here, so no command stops the old application: stop it before the "
                   "import, and keep it from starting at the next boot");
    if (p->needs_proxies || name_map_count(&p->proxies) > 0)
        print_line("URLs need the cluster's proxies, which \"fleetctl add publish\" sets up");
    if (p->way_back != NULL)
        print_line("To return to the old containers and their old data, stop any new ones, and use: %s",
                   p->way_back);
    if (p->commands.count > 0)
        print_line("%s", name_set_count(&p->blockers) > 0
                             ? "Resolve the errors, which are also comments in the files. Then run:"
                             : "To start the application, run:");
    for (size_t i = 0; i < p->commands.count; i++)
        print_line("  %s", p->commands.items[i]);
}

int verb_convert(struct ctl *ctl, const struct strlist *args)
{
    _cleanup_(compose_done) struct project p = {.urls = &ctl->options.publish};
    const char *path = args->items[0], *to = args->items[1];

    if (to[0] == '\0' || basename(path)[0] == '\0')
        return ctl_usage("fleetctl convert: name a Compose file, and a directory for the units");
    p.output = project_text(&p, "%s%s%s", to[0] == '-' ? "./" : "", to, str_has_suffix(to, "/") ? "" : "/");
    compose_load(&p, path);
    NAME_SET_FOREACH (warning, &p.warnings) /* An unset variable may be the cause of the error. */
        print_warning("%s", warning->name);
    if (p.error != NULL)
        return ctl_error("Error: %s", p.error);
    if (!compose_write(&p, p.output))
        return CTL_EXIT_FAILED;
    print_results(&p);
    return name_set_count(&p.blockers) > 0 ? CTL_EXIT_FAILED : CTL_EXIT_DONE;
}
