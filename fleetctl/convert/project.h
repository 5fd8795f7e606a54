/* SPDX-License-Identifier: Apache-2.0 */
/* The state of one conversion: its input, its results, and the memory of its texts.
 *
 * Invalid input sets 'error', and only the first error counts. Functions then return empty values, so that
 * callers need no check of their own. Nothing is written after an error. */
#pragma once

#include <jansson.h>
#include <sys/types.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/name_map.h"
#include "base/name_set.h"
#include "base/str.h"
#include "units/file.h"
#include "units/notation.h"
#include "units/prefix/names.h"

#define COMPOSE_FILE_MAX     ((size_t)1 << 20) /* Bytes of a Compose or environment file. */
#define COMPOSE_EXPANDED_MAX ((size_t)8 << 20) /* Bytes of them all, with aliases and variables expanded. */
#define COMPOSE_DEPTH_MAX    32u               /* Of YAML, of variables in defaults, and of "extends". */

#define DIGITS          "0123456789"
#define LOWER_CASE      "abcdefghijklmnopqrstuvwxyz"
#define WORD_CHARACTERS DIGITS LOWER_CASE "ABCDEFGHIJKLMNOPQRSTUVWXYZ_"
#define HOST_CHARACTERS WORD_CHARACTERS ".-"

#define PLACEHOLDER_PREFIX "fleet0variable0" /* placeholders.h */

/* For the end of a remedy. "apply" converts each time. */
#define AND_CONVERT_AGAIN FOR_UNIT_FILES(", and convert again")

struct draft;

struct position {
    const char *file;
    unsigned line; /* 0: the whole file. */
};

struct project_file {
    struct strbuf content;
    struct strlist entries; /* Of a directory, sorted. */
    char *real_path;        /* Absolute, and without links; NULL: it is unknown. */
    const char *forbidden;  /* Why this command may not read it, with a remedy; NULL: it may. */
    bool is_directory, is_link;
    bool is_remote; /* It is on a network share, or on another file system of FUSE. */
    mode_t mode;    /* Only the permissions. */
    uid_t uid;
    gid_t gid;
    uint64_t size; /* Also if the content was not read. */
};

struct project_credential {
    const char *value; /* NULL: the Compose file does not have it. */
    const char *file;  /* This file has the value; NULL: none has. */
    const char *hint;  /* Without both: what the user must enter. */

    /* Only in a direct conversion. */
    const char *unset;            /* This variable is not set, so 'value' is NULL, or has its default. */
    const char *outline, *target; /* secrets.h */
    const struct draft *service;
    struct position at;
};

/* The further services that share one line of a file, as through a YAML anchor. All zero is none. */
struct sharers {
    const char *names; /* Of the first few. */
    size_t count;
};

enum image_answer {
    IMAGE_NOT_ASKED, /* The command changes nothing, so it pulls nothing. */
    IMAGE_UNKNOWN,
    IMAGE_KNOWN,
};

struct project {
    /* The caller sets these. 'read' takes a path from project_path(), and returns 0 or a negative errno. */
    int (*read)(const char *path, size_t size_max, struct project_file *ret);
    /* Runs "docker" with the arguments, and returns its output. NULL: it has failed. May be NULL itself. */
    const char *(*ask_docker)(struct project *p, const struct strlist *arguments);
    /* Counts the entries that git does not track in a directory, whose path is like that of 'read'. Negative:
     * git cannot tell. Only a direct conversion needs it. */
    int (*count_untracked)(const char *path);
    char **environment;
    const struct strlist *urls; /* SERVICE[:PORT]=URL */
    const char *output;         /* The directory of the results, with a final slash. */
    const char *directory;      /* Of the Compose file: "", or a path that ends in a slash. */
    const char *real_directory; /* The same as an absolute path, without the slash. */
    const char *machine_id;     /* Of this computer; NULL: it is no member of a cluster. */
    const char *name;           /* At first the directory's name. */
    struct name_map *recipes;   /* builds_recipes(); NULL: the user builds the images. */

    /* The caller sets these for a direct conversion, which "apply" repeats for each release. Its result must
     * not depend on the computer (docs/design/compose.md). The caller also fills 'merged'. */
    bool is_direct;
    const struct notation *notation; /* Of the notes. NULL: the user gets the unit files. */
    bool skips_builds;               /* --no-build */
    bool renews_all;                 /* --regenerate */
    const char *preview;             /* The name of --as, or NULL. */
    const struct unit_file *(*find_stored)(struct project *p, const char *unit); /* NULL: there is none. */
    /* Appends a small file of a stored unit, if it has one. -EACCES: the user may not read it. */
    int (*read_stored_file)(struct project *p, const struct unit_file *unit, const char *path,
                            struct strbuf *ret);
    char salt[33]; /* Random hex digits, for a new private file. */
    bool (*has_credential)(struct project *p, const char *name);
    void (*read_ahead)(struct project *p);      /* Called when the services' names are known. May be NULL. */
    bool (*knows_all_ports)(struct project *p); /* Whether the cluster has AllPorts=. May be NULL: it has. */
    /* Appends the paths of the image's VOLUME instructions. With IMAGE_UNKNOWN, *ret_why is a remedy. */
    enum image_answer (*ask_image)(struct project *p, const char *image, struct strlist *ret,
                                   const char **ret_why);
    /* Whether the stored unit's volume at this path certainly has no file. */
    bool (*is_empty)(struct project *p, const struct draft *service, const char *target);

    /* The results. */
    const char *error;
    struct position error_at;
    struct name_set remarks; /* What is left out, and needs nothing from the user. */
    struct name_set warnings;
    struct name_set omissions;       /* The remarks and warnings about a key or file without effect. */
    struct name_set unset;           /* The variables that have their warning. */
    struct name_set defaulted;       /* The variables that are not set, and that the files make optional. */
    struct name_set blockers;        /* The application cannot work until the user has resolved these. */
    struct name_map files;           /* Path -> struct project_file */
    struct name_map credentials;     /* Name -> struct project_credential */
    struct strlist commands;         /* They start the application. The next members are their parts. */
    struct name_set shell_variables; /* The result depends on these variables of the caller. */
    struct name_set builds;          /* Commands that make the images. */
    struct name_map imports; /* A volume's file or a path of the machine -> struct variable: its source */
    struct name_set absent;  /* Data that this computer does not have. */
    struct name_set running; /* Docker's containers of the services. */
    /* A container that Docker may start at a boot -> struct variable: its restart policy */
    struct name_map revived;
    const char *way_back; /* The commands that return to Docker's containers; NULL: none is changed. */
    bool needs_service_network, needs_proxies;
    bool has_fleet_keys, ignores_fleet_keys; /* x-fleet */

    bool has_all_ports;     /* The result of knows_all_ports(). */
    bool has_private_files; /* The values of an env_file stay out of the units. */
    const char *file_name;
    const char *docker_name; /* The project's name in Compose, which allows underscores. */
    json_t *containers; /* All of this computer, from "docker inspect"; NULL: Docker has not responded. */
    struct node *root;
    /* The files that were read, without those that they name. */
    struct strlist compose_files, environment_files;
    struct name_set merged;     /* The later files of COMPOSE_FILE. Their paths are relative to the first. */
    struct name_map proxies;    /* Like 'services': those that the cluster's proxies replace. */
    struct name_map addresses;  /* A fixed address -> struct variable: its service */
    struct name_set written;    /* The relative directories that a service mounts as its data. */
    struct name_set cowritten;  /* Those of them that several entries mount so. */
    struct name_set data_paths; /* The absolute paths with data that need a warning. */
    struct name_map variables;  /* Name -> struct variable: those for interpolation. */
    struct name_map passwords;  /* Value -> struct password */
    struct name_map services;   /* Name in the Compose file -> struct draft */
    struct name_map volumes;    /* Name or path in the Compose file -> struct draft */
    struct name_set names;      /* The results of project_name(), with their kinds. */
    struct name_map placeholders;
    struct name_map secret_words;      /* redact.c */
    struct prefix_names preview_names; /* preview.c */
    struct name_map noted_lines;       /* Kind, place and text of a note -> struct noted_line */
    struct strlist texts;
    size_t expanded_size, copied_size;
};

/* Whether one of the blank-separated patterns matches the path, or a directory above it. */
bool matches_any(const char *path, const char *patterns);

/* Whether one of the patterns matches each comma-separated item of a value, in any case. False if the value
 * has a blank or a quote, because Quadlet or Podman may split it there. */
bool is_harmless(const char *value, const char *patterns);

/* Whether a path is within a directory. Both have ".." only before their names, and no final slash. */
bool is_below(const char *inner, const char *outer);

void project_file_done(void *file);

/* These texts live as long as the project. project_keep() takes over its argument. */
char *project_keep(struct project *p, char *text);
#define project_text(p, ...)     project_keep(p, xasprintf(__VA_ARGS__))
#define project_spell(p, marked) project_keep(p, notation_text((p)->notation, marked))
const char *project_where(struct project *p, struct position at);
const char *project_path(struct project *p, const char *path); /* For a path in the Compose file. */

/* Adds a service. Returns the words that follow the name of the line's first one: " (also db, cache)". */
const char *project_share(struct project *p, struct sharers *sharers, const char *service);

/* The path without links. NULL: this computer has no such file. */
const char *project_real_path(struct project *p, const char *path);

/* A path that the file of 'at' names, as the first Compose file would name it. */
const char *project_locate(struct project *p, struct position at, const char *path);

/* Warns of a file outside of the project: a stranger's Compose file may name the user's private files. A
 * forbidden one is an error. */
void project_check_inside(struct project *p, const char *path, const struct project_file *file);

/* The text without this prefix and this suffix, if it has them. */
const char *project_strip(struct project *p, const char *prefix, const char *text, const char *suffix);
char *project_lower(struct project *p, const char *text);
/* The text in lower case, with hyphens for the characters that a service's name cannot have. */
char *project_label(struct project *p, const char *text);
/* The name, with that of a preview before it. */
const char *project_prefixed(struct project *p, const char *name);

/* "PROJECT-TEXT", with a number if another thing of this kind has that name. */
const char *project_name(struct project *p, const char *kind, const char *text);

/* The format may have the marks of units/notation.h. */
void project_fail(struct project *p, struct position at, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* Counts bytes towards COMPOSE_EXPANDED_MAX. False: there is an error, now or from before. */
bool project_spend(struct project *p, struct position at, size_t size);

/* Reads a Compose or environment file. False: there is an error, or an optional file does not exist. */
bool project_read(struct project *p, const char *path, bool is_required, struct project_file *ret);
