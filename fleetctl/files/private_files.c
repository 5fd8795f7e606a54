/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/files/private_files.h"

#include <stdlib.h>
#include <sys/stat.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetctl/files/overlay.h"
#include "units/files/private_paths.h"
#include "units/notation.h"

#define NAMED_MAX 20u /* Files that others cannot read. A strict umask makes all files such. */

#define PUBLIC         "every viewer, and every user of the unit's machines, can read it"
#define USE_CREDENTIAL "use " FOR_UNIT_FILES("fleetctl set-credential and ") "`LoadCredential=`"

static void warn(struct local_file *unit, char *what, const char *suggestion)
{
    unit_warnings_add(&unit->notes, 0, what, notation_text(unit->file->notation, suggestion));
}

bool private_files_has_key(const char *text)
{
    return strstr(text, "-----BEGIN ") != NULL &&
           (strstr(text, " PRIVATE KEY-----\n") != NULL || strstr(text, " PRIVATE KEY-----\r") != NULL);
}

static bool has_private_key(const struct local_tree *tree, const struct manifest_entry *entry)
{
    _cleanup_(strbuf_done) struct strbuf text = {0};

    return local_tree_load_small(tree, entry, &text) && private_files_has_key(text.text);
}

bool private_files_is_dotenv(const char *name)
{
    static const char *const samples[] = {".dist", ".example", ".sample", ".template"};

    return streq(name, ".env") ||
           (str_has_prefix(name, ".env.") && STR_INDEX(samples, strrchr(name, '.')) < 0);
}

/* The size of the path of the directory .git that contains 'path'; 0: there is none. */
static size_t git_directory_size(const char *path)
{
    const char *inner = strstr(path, "/.git/");

    if (str_has_prefix(path, ".git/"))
        return strlen(".git");
    return inner != NULL ? (size_t)(inner - path) + strlen("/.git") : 0;
}

/* Whether the mode of the file, or of a directory between it and the unit file, keeps others out. The
 * directories above say nothing about this file: a home directory is private as a whole. */
static bool is_private(const struct local_tree *tree, const struct manifest_entry *entry)
{
    _cleanup_(freep) char *path = local_tree_path(tree, entry), *real = realpath(path, NULL);
    const char *top = (real != NULL ? overlay_shipped_root(real) : NULL) ?: tree->directory;
    mode_t needed = S_IROTH;
    struct stat st;

    for (; real != NULL && strlen(real) > strlen(top); *strrchr(real, '/') = '\0') {
        if (stat(real, &st) == 0 && (st.st_mode & needed) == 0)
            return true;
        needed = S_IXOTH;
    }
    return false;
}

void private_files_check(struct local_file *unit)
{
    _cleanup_(freep) char *git = NULL;
    size_t private_count = 0;

    for (size_t i = 0; i < unit->tree.manifest.count; i++) {
        const struct manifest_entry *entry = &unit->tree.manifest.entries[i];
        const size_t git_size = git_directory_size(entry->path);
        _cleanup_(freep) char *name = notation_file(unit->file->notation, entry->path);

        if (entry->kind == MANIFEST_DIRECTORY || private_directory_size(entry->path) > 0 ||
            (git != NULL && str_has_prefix(entry->path, git)))
            continue;
        if (git_size > 0) {
            free(git);
            git = xstrndup(entry->path, git_size + 1);
            name[git_directory_size(name) + 1] = '\0';
            warn(unit, xasprintf("%s is sent with its history and its remotes' passwords, and " PUBLIC, name),
                 "send a copy without it, such as one from git archive");
        } else if (has_private_key(&unit->tree, entry)) {
            warn(unit,
                 xasprintf("%s has a private key, and every user of the unit's machines can read it", name),
                 USE_CREDENTIAL);
        } else if (private_files_is_dotenv(local_file_name(entry->path))) {
            warn(unit, xasprintf("%s is sent, and " PUBLIC, name),
                 "for secrets, " USE_CREDENTIAL "; otherwise give it another name");
        } else if (is_private(&unit->tree, entry) && ++private_count <= NAMED_MAX) {
            warn(unit, xasprintf("others cannot read %s here, but once it is sent, " PUBLIC, name),
                 "for secrets, " USE_CREDENTIAL "; otherwise allow it with chmod -R o+rX");
        }
    }
    if (private_count > NAMED_MAX)
        warn(unit, xasprintf("others cannot read %zu more of its files here", private_count - NAMED_MAX),
             "list them with find ! -perm -o=r");
}
