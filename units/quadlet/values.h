/* SPDX-License-Identifier: Apache-2.0 */
/* The values of single options of a Quadlet file, read as Podman's generator reads them. Pure. */
#pragma once

#include <stdbool.h>

#include "base/str.h"
#include "units/file.h"

#define QUADLET_DIGEST_SIZE 72 /* "sha256:", 64 hex digits and a NUL. */
/* Begins an Image= that is a directory among the unit's files, with one file for each layer. */
#define QUADLET_SENT_DIRECTORY "dir:./"

/* Appends the values of the option: its words if the generator splits it (Mount=, Secret=, ...), or else the
 * whole line without its outer quotes. An empty line has none. */
void quadlet_split(const struct unit_option *option, struct strlist *ret);

/* The line that has these values of the option. The caller owns it. */
char *quadlet_join(const struct unit_option *option, const struct strlist *values);

/* The values of all lines of an option since the last empty one. */
void quadlet_list(const struct unit_file *file, const char *section, const char *name, struct strlist *ret);

/* The value of the last line; "": there is none. The caller owns it. */
char *quadlet_last(const struct unit_file *file, const char *section, const char *name);

/* A value of Volume= or Mount=. */
struct quadlet_mount {
    char *source; /* "": there is none, as with an anonymous volume or a tmpfs. */
    char *target;
    bool is_writable;
    bool is_volume; /* 'source' names a volume or a .volume file, and no path or image. */
    char *volume;   /* Podman's name of it. Only in struct quadlet; NULL: it is no volume. */
};

struct quadlet_mount quadlet_mount_read(const char *option_name, const char *value);
void quadlet_mount_done(struct quadlet_mount *mount);

/* A value of Secret= in the form "NAME,OPTION,...", also if it has "source=NAME". The caller owns it. */
char *quadlet_secret_name_first(const char *value);

/* The host's side of a value of PublishPort=. */
struct quadlet_port {
    unsigned first, last;
    bool udp;
    bool is_loopback; /* Other machines cannot reach it. */
};

/* False: Podman chooses the port, or the value has a variable or is invalid. */
bool quadlet_port_read(const char *value, struct quadlet_port *ret);

/* If one value of the option names a file relative to the Quadlet file, returns the path as it is written
 * ("./conf"); otherwise NULL. The caller owns it. */
char *quadlet_relative_path(const struct unit_option *option, const char *value);

/* The option's line with "%Y/" before each such path; NULL: it has none. The caller owns it. */
char *quadlet_anchor_paths(const struct unit_option *option);

bool quadlet_digest_is_valid(const char *text);

/* The image without its tag or digest: "registry:5000/web" for "registry:5000/web:1". The caller owns it. */
char *quadlet_repository(const char *image);
