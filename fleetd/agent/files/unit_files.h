/* SPDX-License-Identifier: Apache-2.0 */
/* The units directory: one file for each unit, with the unit's name and exactly its content. The directory
 * lies in a tmpfs, so that calls are short. A file is written under another name and then renamed, so that
 * it is never incomplete. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <sys/types.h>
#include <time.h>

#include "base/err.h"
#include "units/file.h"

/* Like "mkdir -p", with mode 0755. */
int agent_files_make_directories(const char *path);

/* Opens the directory, and creates it and its parents with mode 0755 if they are missing. The caller
 * closes *ret. */
int agent_files_open(const char *directory, int *ret, struct err *err);

/* Whether a unit's [Install] section enables it (systemd.unit(5)). */
enum agent_install {
    AGENT_INSTALL_NONE,  /* There is no such section. */
    AGENT_INSTALL_EMPTY, /* The section has no option that enables the unit. */
    AGENT_INSTALL_SOME,
};

/* Calls 'each' with the file of every unit and template. Deletes temporary files of interrupted writes.
 * Other files are left alone, with one warning for all of them. */
int agent_files_scan(int fd, const char *directory,
                     void (*each)(const char *name, const char *text, size_t size, void *data), void *data,
                     struct err *err);

/* Writes the file, with a later mtime than the file it replaces; with 'keep_time' the mtime stays the
 * same. systemd compares mtimes to see whether it needs a reload. A drop-in may have only a few options. */
int agent_files_write(int fd, const char *name, const char *text, size_t size, bool keep_time,
                      struct err *err);

/* Writes the file 'name' in 'directory' in place, without a change of the directory: systemd reads its whole
 * search path again after one. */
int agent_files_overwrite(const char *directory, const char *name, const char *text, size_t size);

/* Identifies a version of a file. All zero: none. */
struct agent_file_id {
    dev_t device;
    ino_t inode;
    off_t size;
    struct timespec modified, changed;
};

enum agent_content {
    AGENT_CONTENT_SAME,
    AGENT_CONTENT_OTHER, /* The content differs, or it is no regular file. */
    AGENT_CONTENT_GONE,
};

/* Compares the file with 'text'. If the file still has the identity *id, it is not read. If it has this
 * content, its identity is stored in *id. */
enum agent_content agent_files_compare(int fd, const char *name, const char *text, size_t size,
                                       struct agent_file_id *id);

/* Whether 'link', relative to the descriptor 'directory' (as with readlinkat(2)), is a symbolic link with
 * the target 'path'. The target need not exist. */
bool agent_files_leads_to(int directory, const char *link, const char *path);

/* Calls 'each' for every unit that has a link in 'links', a part of systemd's search path, to a file in
 * 'directory'. The file need not exist. */
void agent_files_links(const char *links, const char *directory, void (*each)(const char *name, void *data),
                       void *data);

/* Creates a link in 'links' to the unit's file in 'directory'. If the name is taken, nothing happens:
 * LinkUnitFiles decides about it. Returns whether it has created the link. */
bool agent_files_link(const char *links, const char *directory, const char *name);

/* The links for a unit's Alias=. systemd would point them at the unit's file, which is outside of its search
 * path. It would then load each alias as a unit of its own, and could start a second copy.
 * Creates the links in 'links', pointing at the unit's own link there. Call it before the unit is enabled,
 * which keeps them. A link that cannot be created is left to systemd. */
void agent_aliases_link(const char *links, const char *name, const struct unit_file *file);

/* Makes systemd search the open directory for new unit files, which it does when the directory has another
 * mtime. The kernel's own timestamps are too coarse for two changes in a row. */
void agent_files_touch(int directory);

/* Whether the unit's file differs from 'file' at most in [X-Fleet], which systemd ignores. False if either
 * is missing. */
bool agent_files_mean_the_same(int fd, const char *name, const struct unit_file *file);

/* Whether 'path' is the unit's file, or a link to it. */
bool agent_files_is(int fd, const char *name, const char *path);

/* The conditions in a unit's text (systemd.unit(5)), for a message that one of them was not met:
 * "ConditionPathExists=/x", or "one of ConditionHost=a, ConditionPathExists=/x". 'file' may be NULL. The
 * caller owns the result. */
char *agent_files_conditions(const struct unit_file *file);

/* A missing file is no error. */
int agent_files_remove(int fd, const char *name, struct err *err);

/* Removes the links in 'links', a part of systemd's search path, to the unit's file in 'directory'.
 * DisableUnitFiles removes them as well, except for a unit that an administrator has masked. */
void agent_files_unlink(const char *links, const char *directory, const char *name);

enum agent_install agent_files_install(const struct unit_file *file);
