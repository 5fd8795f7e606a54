/* SPDX-License-Identifier: Apache-2.0 */
/* The data of services: volumes and directories of the host, with their owners, and the sources from which
 * "fleetctl import" fills them. */
#pragma once

#include "fleetctl/convert/draft.h"

#define HARMLESS_MOUNT_OPTIONS "z nocopy noexec nosuid nodev private rprivate slave rslave"

#define COPIED_MAX  ((size_t)64 << 20) /* Bytes of all files that are sent with the units. */
#define SCANNED_MAX ((size_t)64 << 10) /* A larger file is no configuration that names other services. */
#define DATA_FILES  "*.db *.sqlite *.sqlite3 *.log *acme.json"
#define CONFIGURATION_FILES                                                                             \
    "*.conf *.cnf *.cfg *.ini *.json *.y*ml *.toml *.xml *.env *.sh *.sql *.js *.php *.py *.pem *.crt " \
    "*.key *.txt *.html *.properties *.template *Caddyfile " DATA_FILES
#define DOCKER_PATHS "*/docker.sock /var/lib/docker"

struct mount {
    struct position at;
    const char *source, *target;
    bool is_read_only;
    const char *options; /* Further ones, each behind a comma. */
    bool is_for_user;    /* Each start gives the volume to the container's user. */
};

/* Adds the line Volume=. */
void data_add_line(struct draft *d, const struct mount *m, const char *source);

/* Each adds one kind of mount. 'path' is the source in one spelling. */
void data_add_named(struct draft *d, const struct mount *m, struct node *definition);
void data_add_anonymous(struct draft *d, const struct mount *m);
void data_add_directory(struct draft *d, const struct mount *m);
void data_add_path(struct draft *d, const struct mount *m, const char *path);

/* Whether the service's stored unit has this read-only relative directory as a volume with data. */
bool data_is_imported(const struct draft *d, const struct mount *m);

/* Mounts a volume that another mount has added. */
void data_share_volume(struct draft *d, const struct mount *m);

/* Whether the service has a mount at the path. With 'is_loose', one above or below it counts, too. */
bool data_is_mounted(const struct draft *d, const char *path, bool is_loose);

/* Whether the service's stored unit has the volume that a mount with this source gets. */
bool data_has_stored_volume(const struct draft *d, const char *source);

/* Names the files that the service writes outside of its mounts. Comes after all of these. */
void data_note_written_files(struct draft *d);

/* Says if the service keeps its newest data only in memory. Comes after its command and mounts. */
void data_note_memory(struct draft *d);

/* Searches the settings at or below the source for addresses. */
void data_read_settings(struct draft *d, const struct mount *m);

/* Whether the directory has more than the placeholders of a repository. */
bool data_has_files(const struct project_file *directory);

/* Whether a relative directory can be sent with the unit: it is small, and has no links and no databases. */
bool data_can_send(struct project *p, const char *path);

/* Whether a relative directory has the project's own files, and no data. So "apply" sends it, also without
 * ":ro". 'was_sent': a stored unit has a copy of it. */
bool data_is_of_repository(struct project *p, const char *path, bool was_sent);

/* Records where this computer has the volume's data; NULL: it has none. 'what' is its name for people. */
void data_import(struct draft *volume, const char *what, const char *source);

/* Names Docker's other containers that would lose touch with the mount, whose files are copied from 'path'.
 */
void data_check_sharers(struct draft *d, const struct mount *m, const char *path);

/* Gives one warning for all absolute paths with data that are not known to be harmless. */
void data_note_paths(struct project *p);

/* Adds the last lines of [X-Fleet]: those that keep a service with its data, or mirror it. */
void data_write(struct draft *d);

/* Suggests MachineOf= in a comment, because separate mirrors would return a database and its uploads to
 * different points in time. Comes after data_write(). */
void data_offer_shared_mirror(struct project *p);
