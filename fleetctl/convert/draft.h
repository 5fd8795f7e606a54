/* SPDX-License-Identifier: Apache-2.0 */
/* A Quadlet file in the making. Every value passes draft_add(), which keeps out characters that would begin
 * another option. */
#pragma once

#include "fleetctl/convert/node.h"
#include "protocol/variables_file.h"

/* Podman runs as root, on a machine that may hold all credentials of the cluster. So each value that could
 * reach the machine gets this warning, unless it is known to be harmless. */
#define OPENS_MACHINE "gives the container access to its machine: keep that only if you trust the image"

enum draft_section { IN_OWN, IN_UNIT, IN_SERVICE, IN_FLEET, IN_QUADLET, IN_COMMENT, DRAFT_SECTION_COUNT };
enum note_kind {
    NOTE_COMMENT, /* A difference that needs nothing from the user. It is only in the file. */
    NOTE_REMARK,  /* The same, but it is printed, too. */
    NOTE_WARNING,
    NOTE_OMISSION, /* A warning that a key has no effect, or a repair is lacking. Each "apply" repeats it. */
    NOTE_BLOCKER,
};

/* What a service has from its env_file (env_files.h). */
struct private_variables {
    struct strlist paths;         /* Of the files, in their order. */
    struct name_set absent;       /* Those that neither this computer nor the stored unit has. */
    const char *empty_file;       /* One that only this computer has, without a variable; or NULL. */
    struct name_set names;        /* Of the variables in the files. */
    struct variables_file own;    /* The values and outlines of the private variables. */
    struct variables_file stored; /* The private file of the stored unit. */
    bool is_unknown;              /* The user may not read that. */
};

struct draft {
    struct project *project;
    struct node *node;
    const char *name;                           /* "shop-db" */
    struct name_set lines[DRAFT_SECTION_COUNT]; /* IN_OWN is [Container], [Volume] or [Timer]. */
    struct name_map places;                     /* Such a line -> struct position: the key that it is from */
    struct name_map accesses;   /* Such a line -> struct variable: its key or path (access.h) */
    struct name_set note_names; /* draft_name_note() */
    /* Of a service: one that must be on the same machine, or NULL. Of a volume: its first user. */
    struct draft *peer;

    /* Only for volumes. */
    struct draft *writer;    /* A service that writes it, and no job if possible; NULL: all only read it. */
    const char *target;      /* The path at which 'peer' mounts it; NULL: it is a single file. */
    const char *docker_name; /* Of a named volume; otherwise NULL. */
    bool has_owner, is_imported, is_external;

    /* Only for services. */
    struct name_map environment;    /* Name -> struct variable */
    struct name_set host_names;     /* Other services reach it by these. */
    struct name_set scoped_names;   /* "NAME SCOPE": who knows each of these (networks.c). */
    struct name_set needed_names;   /* It reaches other services of the project by these. */
    struct name_set networks;       /* Their names in Docker. */
    struct name_set ports;          /* It listens on these: "80", "53/udp". */
    struct name_set guessed_ports;  /* Those that only the image's EXPOSE names. */
    struct name_set targets;        /* The paths of its mounts in the container. */
    struct name_set links;          /* The services in its depends_on and links. */
    struct strbuf mentions;         /* Its variables, commands and files, which may name other services. */
    struct name_set words;          /* Those of 'mentions' that can be host names, in lower case. */
    size_t direct_size;             /* Bytes at the start of 'mentions' that are from no file. */
    struct name_map routes;         /* A number -> struct route */
    struct name_set replaced_ports; /* Those of 'ports' that --publish takes off the host. */
    const json_t *container;        /* Its container in Docker; NULL: it has none. */
    json_t *image;              /* That of the container, from "docker image inspect"; NULL: it is unknown. */
    struct name_map neighbours; /* A name of another project's container -> struct variable: its network */
    const char *host_name;      /* Its name for itself, or NULL. */
    const struct unit_file
        *stored; /* Its unit in the cluster; NULL: it has none, or the conversion is not direct. */
    struct name_map stored_secrets; /* secrets_list() of that. */
    struct name_set implied;        /* The targets of the volumes that the file does not name. */
    struct strlist inputs;          /* The lines of its checksum. */
    struct strlist given,
        lacking; /* The variables and environment files that this computer has, and lacks. */
    struct private_variables private;
    const char *checksum;
    const char *public_checksum; /* That of a unit with the private values in its text. */
    unsigned need_count;
    bool is_job, has_replicas, is_global, has_data, is_announced;
    bool is_scheduled;      /* It is a job that a timer starts. */
    bool keeps_data;        /* It writes some of its data. */
    bool has_data_path;     /* Some of its data is at an absolute path. */
    bool has_host_port;     /* It publishes a fixed port of its host. */
    bool is_offline;        /* Its routes are not published. */
    bool is_awaited;        /* Another service waits for it by its service name. */
    bool is_server;         /* Its image is a well-known database or the like. */
    bool has_other_network; /* network_mode is host or none. */
};

void draft_done(void *draft);

/* Adds a line, unless the draft has it. 'value' is in the syntax of unit files. */
void draft_add(struct draft *d, struct position at, enum draft_section section, const char *option,
               const char *value);

/* Add text to the draft's own section: for options that the generator takes whole, or splits into words. A
 * text with a password is left out, with a blocker. */
void draft_add_text(struct draft *d, struct position at, const char *option, const char *text);
void draft_add_word(struct draft *d, struct position at, const char *option, const char *word);

/* One word of Exec=, which reaches the container unchanged. */
const char *draft_quote(struct draft *d, const char *word);

/* A key below the service's x-fleet; NULL: it has none. */
struct node *draft_fleet_key(const struct draft *d, const char *name);

/* Adds a line to the text of the service's checksum. */
void draft_add_input(struct draft *d, const char *path, const char *value);

/* Adds a comment, and tells the user. The format may have the marks of units/notation.h. */
void draft_note(struct draft *d, enum note_kind kind, struct position at, const char *format, ...)
    __attribute__((format(printf, 4, 5)));

/* The same for a text that surely has no password. draft_note() masks all that looks like one. */
void draft_add_note(struct draft *d, enum note_kind kind, struct position at, const char *text);

/* Gives the warning that the caller adds a name, by which programs know it. Each name has a row in the
 * manual's "Differences from Docker Compose". */
void draft_name_note(struct draft *d, const char *name);

/* The service that stands for all that share a machine with 'd'; and a way to make two services share one. */
struct draft *draft_anchor(struct draft *d);
void draft_colocate(struct draft *a, struct draft *b);

/* Adds the file to the project's results, or replaces it, and returns its text. */
const struct strbuf *draft_write(struct draft *d, const char *file_name);

/* The last component of the image's name, without its tag: "postgres". */
const char *draft_image_name(const struct draft *d);
