/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/compose/volumes.h"

#include "fleetctl/compose/record.h"
#include "fleetctl/files/stored.h"

/* Appends the file with this name that the stored unit of any service has. */
static void read_stored(struct compose *c, const char *name, struct strbuf *ret)
{
    NAME_MAP_FOREACH (struct compose_unit, unit, &c->before) {
        _cleanup_(manifest_done) struct manifest manifest = {0};
        _cleanup_(freep) char *text = unit->file != NULL ? unit_file_serialize(unit->file, NULL) : NULL;
        const struct manifest_entry *entry;

        if (text == NULL || strstr(text, name) == NULL || ret->size > 0 || c->result < 0)
            continue;
        c->result = stored_manifest_read(c->ctl, text, &manifest, &c->err);
        entry = c->result == 0 ? manifest_find(&manifest, name) : NULL;
        if (entry != NULL && manifest_entry_is_small(entry))
            c->result = stored_file_read(c->ctl, entry->hash, ret, &c->err);
    }
}

static const char *select_lines(struct project *p, const char *text, const char *patterns)
{
    _cleanup_(strlist_done) struct strlist lines = {0}, selected = {0};

    strlist_add_split(&lines, text, '\n');
    for (size_t i = 0; i < lines.count; i++)
        if (matches_any(lines.items[i], patterns))
            strlist_add(&selected, lines.items[i]);
    strlist_sort(&selected);
    return project_keep(p, strlist_join(&selected, "\n"));
}

static bool agree(struct project *p, const struct strbuf *a, const struct strbuf *b, const char *patterns)
{
    return streq(select_lines(p, a->text, patterns), select_lines(p, b->text, patterns));
}

void compose_keep_volumes(struct compose *c)
{
    struct project *p = &c->project;

    NAME_MAP_FOREACH (struct draft, volume, &p->volumes) {
        struct project_file *file = name_map_get(&p->files, project_text(p, "%s.volume", volume->name ?: ""));
        _cleanup_(strbuf_done) struct strbuf stored = {0};

        if (file != NULL)
            read_stored(c, name_map_name(file), &stored);
        if (file == NULL || stored.size == 0 || !agree(p, &stored, &file->content, "VolumeName=*"))
            continue;
        if (!agree(p, &stored, &file->content, "Type=* Device=* Options=*")) {
            compose_object(c, volume->peer,
                           c->ctl->options.force && record_has(volume->peer->stored, RECORD_CHECKSUM, NULL),
                           project_text(p,
                                        "the volume %s gets other driver_opts, which count only on a machine "
                                        "that does not have it yet",
                                        name_map_name(volume)),
                           "undo that, or use --force");
            continue;
        }
        if (!agree(p, &stored, &file->content, "Label=*"))
            compose_object(c, volume->peer, true,
                           project_text(p, "the volume %s keeps its old labels", name_map_name(volume)),
                           NULL);
        strbuf_done(&file->content);
        strbuf_add(&file->content, stored.text);
    }
}
