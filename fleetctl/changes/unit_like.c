/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/changes/unit_like.h"

#include <fcntl.h>
#include <fts.h>
#include <strings.h>
#include <sys/stat.h>

#include "base/cleanup.h"
#include "base/file.h"
#include "base/str.h"

#define HEAD_SIZE   8192 /* Of a file: enough for the comments before its first section. */
#define DEPTH_MAX   4
#define ENTRIES_MAX 2000

const char *unit_like_type(const char *name)
{
    /* The short types are too near to other words: ".patch", ".swp". */
    static const char *const types[] = {".service", ".socket", ".target", ".timer", ".container"};
    const char *dot = strrchr(name, '.');

    for (size_t i = 0; dot != NULL && i < ARRAY_SIZE(types); i++)
        if (strlen(dot) >= strlen(types[i]) - 1 && strcasecmp(dot, ".time") != 0 &&
            strcasecmp(dot, ".server") != 0 && str_distance(dot, types[i]) <= 1)
            return types[i];
    return NULL;
}

/* Reads the beginning of a file without NUL bytes and byte order marks, so that UTF-16 reads like ASCII. */
static void read_head(const char *path, char text[static HEAD_SIZE])
{
    ssize_t size = 0;
    size_t kept = 0;
    struct stat st;

    if (stat(path, &st) == 0 && S_ISREG(st.st_mode))
        size = file_read_head_at(AT_FDCWD, path, FILE_REGULAR, text, HEAD_SIZE);
    for (ssize_t i = 0; i < size; i++)
        if (text[i] != '\0' && (kept > 0 || (unsigned char)text[i] < 0x80))
            text[kept++] = text[i];
    text[kept] = '\0';
}

static bool begins_like_unit(const char *text)
{
    /* The last ones are Podman's. */
    static const char *const headers[] = {"[Unit]",    "[Service]", "[Socket]",    "[Timer]",    "[Path]",
                                          "[Mount]",   "[Swap]",    "[Automount]", "[Slice]",    "[Install]",
                                          "[X-Fleet]", "[Pod]",     "[Container]", "[Volume]",   "[Network]",
                                          "[Kube]",    "[Build]",   "[Image]",     "[Artifact]", "[Quadlet]"};

    for (text += strspn(text, " \t\r\n"); *text == '#' || *text == ';'; text += strspn(text, " \t\r\n"))
        text += strcspn(text, "\r\n");
    for (size_t i = 0; i < ARRAY_SIZE(headers); i++)
        if (str_has_prefix(text, headers[i]))
            return true;
    return false;
}

bool unit_like_file(const char *path)
{
    const char *slash = strrchr(path, '/'), *name = slash != NULL ? slash + 1 : path;
    char text[HEAD_SIZE];

    if (strncasecmp(name, "README", strlen("README")) == 0 || str_has_suffix(name, ".md"))
        return false;
    read_head(path, text);
    return !str_has_prefix(text, "#!") && (unit_like_type(name) != NULL || begins_like_unit(text));
}

bool unit_like_directory(const char *path)
{
    char *const paths[] = {(char *)path, NULL};
    FTS *tree = fts_open(paths, FTS_PHYSICAL | FTS_COMFOLLOW | FTS_NOCHDIR, NULL);
    FTSENT *entry;
    bool found = false;

    if (tree == NULL)
        return false;
    for (size_t i = 0; i < ENTRIES_MAX && !found && (entry = fts_read(tree)) != NULL; i++) {
        if (entry->fts_level > 0 && (entry->fts_name[0] == '.' || entry->fts_level > DEPTH_MAX))
            fts_set(tree, entry, FTS_SKIP);
        else if (entry->fts_info == FTS_F || entry->fts_info == FTS_SL)
            found = unit_like_file(entry->fts_path);
    }
    fts_close(tree);
    return found;
}
