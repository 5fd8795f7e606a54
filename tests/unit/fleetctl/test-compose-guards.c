/* SPDX-License-Identifier: Apache-2.0 */
/* The guards of a Compose file, for a table of edits. The real converter makes the units of both files, and
 * the survey asks a cluster that has just what the first file gives it. */
#include <config.h>

#include <fnmatch.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#include "fleetctl/addons/directory.h"
#include "fleetctl/builds/builds.h"
#include "fleetctl/changes/apply_request.h"
#include "fleetctl/compose/guards/guards.h"
#include "fleetctl/compose/programs.h"
#include "fleetctl/compose/source.h"
#include "fleetctl/compose/state.h"
#include "fleetctl/quadlet/compose_record.h"
#include "protocol/base64.h"

/* A service has the keys of its anchor, except those that a row gives it. */
#define PROJECT(name, services, volumes)                                                                    \
    "name: " name "\n"                                                                                      \
    "x-web: &web {image: web:1, expose: [80], environment: {URL: 'postgres://shop:${DB_PASSWORD}@db/a'}}\n" \
    "x-db: &db {image: postgres:17, expose: [5432], volumes: [" DATA ", logs:/logs],\n"                     \
    "  environment: {" PASSWORD ", " PGDATA "}, x-fleet: {" MIRROR "}}\n"                                   \
    "services: {" services "}\n"                                                                            \
    "volumes: {logs: {}, " volumes "}\n"
#define DATA     "data:/data"
#define PASSWORD "PASSWORD: '${DB_PASSWORD}'"
#define PGDATA   "PGDATA: /data/pg"
#define MIRROR   "MirrorIntervalSec: 1h"
#define VOLUMES  "data: {}, other: {}"

#define SHOP(services)   PROJECT("shop", services, VOLUMES)
#define LIKE_DB(n, keys) n ": {<<: *db, " keys "}, "
#define BOTH             "web: *web, db: *db"
#define DB(keys)         SHOP(LIKE_DB("db", keys) "web: *web")
#define PG(keys)         SHOP(LIKE_DB("pg", keys) "web: *web") /* db has a new name. */
#define WEB(keys)        SHOP("web: {<<: *web, " keys "}, db: *db")
#define MOUNTS(mounts)   DB("volumes: [" mounts "]")
#define ENV(variables)   DB("environment: {" variables "}")
#define SITE(keys)       WEB("x-fleet: {Publish: 'https://a.test 80', " keys "}")
#define BUILT(keys)      DB("image: null, build: {dockerfile_inline: FROM base}, environment: {" keys "}")
#define IMAGE(variables) "{\"Env\": [" variables "]}"
#define POSTGRES(v, dir) IMAGE("\"PG_VERSION=" v "-1.pgdg120+1\", \"PGDATA=" dir "\"")

#define BARE(image, keys) SHOP("db: {image: " image ", " keys "}")
#define PG17              "[\"/pg/data\"]"
#define PG18              "[\"/pg\"]"

#define MOVED         "mounts --force *name: systemd-shop-data\" at that path, or use --force"
#define ASTRAY        "mounts --force *its new data directory /srv may lead it away*"
#define RENAMED       "orphans --prune shop-pg.service: shop-db.service is replaced by shop-pg.service*"
#define LOST          "lost-secrets --force shop-db.service: it loses the secret that it has as PASSWORD*"
#define CLAIMED       "claims --force -: the project shop was applied from *"
#define TWIN          "twins --force -: * runs as the project shop, and store starts*write \"name: shop\"*"
#define GETS          "left-data --force *: it gets the data that the destroyed shop-db.service has left in "
#define GAINS(by)     "access --force *: it gains access to its machine by " by ": *--force*"
#define ASKS(by)      "access question *: it gets access to its machine by " by
#define UNRESTRICTED  "restriction --force *: it loses its restriction*"
#define PUBLISH(port) "x-fleet: {Publish: \"https://example.com " port "\"}"
#define NO_VALUE      "changed-secrets remark -: Credential * keeps the cluster's value*"

static const struct row {
    const char *name, *after;
    /* A pattern for each finding, in order, with "|" between them. A finding is "GUARD OPTIONS UNIT: WHAT:
     * REMEDY". OPTIONS overrule it; or else they are "error", "question", "warning" or "remark". */
    const char *expected;
    const char *before;               /* NULL: SHOP(BOTH). */
    const char *env, *env_before;     /* The text of .env; NULL: it has DB_PASSWORD. */
    const char *more, *more_before;   /* The text of a further Compose file; NULL: there is none. */
    const char *image, *image_before; /* The "Config" of the image that db builds. */
    const char *url, *path, *as; /* The second command has another repository or file, or is a preview. */
    bool is_destroyed;           /* The units are gone, and their data is left. */
    bool is_forced;
    bool is_dry_run;
    enum edit_proxies proxies;
    bool is_converted;  /* The stored units have no record of a Compose file. */
    bool is_plain_unit; /* The stored db is no container. */

    /* The VOLUME paths of db's image, as JSON. With only 'declared_before', the edit must pull nothing. */
    const char *declares, *declared_before;
    const char *targets; /* Of db's mounts after the edit, each with a blank before it; NULL: any. */
    bool is_empty;       /* The volumes of the stored db have no file. */
} rows[] = {
    {.name = "the image's volume",
     BARE("postgres:18", ""),
     "",
     .before = BARE("postgres:18", ""),
     .declared_before = PG18,
     .targets = " /pg"},
    {.name = "two volumes of an image",
     BARE("mongo:8", "user: a"),
     "",
     .before = BARE("mongo:8", ""),
     .declared_before = "[\"/b\", \"/a/\"]",
     .targets = " /a /b"},
    {.name = "a volume for dumps",
     BARE("postgres:17", "volumes: [other:/dumps]"),
     "",
     .before = BARE("postgres:17", "volumes: [other:/dumps]"),
     .declared_before = PG17,
     .targets = " /dumps /pg/data"},
    {.name = "a volume for one of the image's paths",
     BARE("mongo:8", "volumes: [data:/b]"),
     "",
     .before = BARE("mongo:8", "volumes: [data:/b]"),
     .declared_before = "[\"/a\", \"/b\"]",
     .targets = " /b"},
    {.name = "a cache", BARE("redis:8", "user: a"), "", .before = BARE("redis:8", ""), .targets = ""},
    {.name = "a cache gets a mirror",
     BARE("redis:8", "x-fleet: {" MIRROR "}"),
     "",
     .before = BARE("redis:8", ""),
     .declares = "[\"/data\"]",
     .targets = " /data"},
    {.name = "a minor version keeps the image's volume",
     BARE("postgres:17.2", ""),
     "",
     .before = BARE("postgres:17.1", ""),
     .declares = PG17,
     .declared_before = PG17,
     .is_empty = true,
     .targets = " /pg/data"},
    {.name = "a volume replaces the image's",
     BARE("postgres:18", "volumes: [data:/pg]"),
     "mounts --force *its data at /pg is in*",
     .before = BARE("postgres:18", ""),
     .declared_before = PG18},
    {.name = "a volume replaces the image's empty one",
     BARE("postgres:18", "volumes: [data:/pg]"),
     "",
     .before = BARE("postgres:18", ""),
     .declared_before = PG18,
     .is_empty = true,
     .targets = " /pg"},
    {.name = "a volume above an empty one at a wrong path",
     BARE("postgres:18", "volumes: [data:/pg]"),
     "",
     .before = BARE("postgres:18", ""),
     .declares = PG18,
     .declared_before = PG17,
     .is_empty = true,
     .targets = " /pg"},
    {.name = "a volume above a full one at a wrong path",
     BARE("postgres:18", "volumes: [data:/pg]"),
     "mounts --force *its data at /pg/data is in*",
     .before = BARE("postgres:18", ""),
     .declares = PG18,
     .declared_before = PG17,
     .targets = " /pg"},
    {.name = "a volume above the image's",
     BARE("postgres:17", "volumes: [data:/pg]"),
     "",
     .before = BARE("postgres:17", ""),
     .declares = PG17,
     .declared_before = PG17,
     .is_empty = true,
     .targets = " /pg /pg/data"},
    {.name = "an empty volume at a wrong path",
     BARE("postgres:18.1", ""),
     "",
     .before = BARE("postgres:18", ""),
     .declares = PG18,
     .declared_before = PG17,
     .is_empty = true,
     .targets = " /pg"},
    {.name = "a full volume at a wrong path",
     BARE("postgres:18.1", ""),
     "",
     .before = BARE("postgres:18", ""),
     .declares = PG18,
     .declared_before = PG17,
     .targets = " /pg/data"},
    /* ---- good edits ---- */
    {.name = "no edit", SHOP(BOTH), ""},
    {.name = "a new variable", ENV(PASSWORD ", " PGDATA ", COLOR: red"), ""},
    {.name = "a minor version", DB("image: postgres:17.4-alpine"), ""},
    {.name = "another registry", DB("image: mirror.test/library/postgres:17"), ""},
    {.name = "a major version whose data is a cache",
     DB("image: postgres:18, x-fleet: {Sticky: no}"),
     "",
     .before = DB("x-fleet: {Sticky: no}")},
    {.name = "mounts in another order", MOUNTS("logs:/logs, " DATA), ""},
    {.name = "a mount in the long syntax",
     MOUNTS("{type: volume, source: data, target: /data/}, logs:/logs"),
     ""},
    {.name = "a mount beside the data", MOUNTS(DATA ", logs:/logs, other:/database"), ""},
    {.name = "a tmpfs beside the data", DB("tmpfs: /data2"), ""},
    {.name = "a path with dots", ENV(PASSWORD ", PGDATA: /data/./pg/"), ""},
    {.name = "a volume under another key",
     PROJECT("shop", LIKE_DB("db", "volumes: [other:/data, logs:/logs]") "web: *web",
             "other: {name: systemd-shop-data}"),
     ""},
    {.name = "a reader of the data", WEB("volumes: ['data:/seen:ro']"), ""},
    {.name = "a second writer that may share", WEB("volumes: [data:/data], x-fleet: {SharedState: yes}"), ""},
    {.name = "a new service with new data",
     SHOP(BOTH ", cache: {image: cache:1, volumes: [other:/data]}"),
     ""},
    {.name = "a cache on another volume",
     WEB("volumes: [/tmp/b], x-fleet: {Sticky: no}"),
     "",
     .before = WEB("volumes: [other:/cache], x-fleet: {Sticky: no}")},
    {.name = "more replicas without data", WEB("scale: 3"), "", .before = WEB("scale: 2")},
    {.name = "a slower mirror", DB("x-fleet: {MirrorIntervalSec: 1d}"), ""},
    {.name = "another allow-list",
     SITE("PublishAllow: 192.0.2.2"),
     "",
     .before = SITE("PublishAllow: 192.0.2.1")},
    {.name = "an allow-list goes with its URL", SHOP(BOTH), "", .before = SITE("PublishAllow: 192.0.2.1")},
    {.name = "a secret under a new name", ENV("DB_PASSWORD: '${DB_PASSWORD}', " PGDATA), ""},
    {.name = "a password in another variable",
     ENV("PASSWORD: '${NEW_PASSWORD}', " PGDATA),
     "",
     .env = "DB_PASSWORD=s3cret-one\nNEW_PASSWORD=s3cret-one"},
    {.name = "a computer without the password",
     ENV(PASSWORD ", " PGDATA ", COLOR: red"),
     NO_VALUE "|" NO_VALUE,
     .env = ""},
    {.name = "the first file after a conversion", SHOP(BOTH), "", .is_converted = true},
    {.name = "a preview", SHOP(BOTH), "", .as = "pr-1"},
    {.name = "a placement, which only the leader can judge",
     DB("x-fleet: {" MIRROR ", MachineMetadata: disk=ssd}"),
     ""},

    /* ---- mounts ---- */
    {.name = "no mount", MOUNTS("logs:/logs"), MOVED},
    {.name = "another volume", MOUNTS("other:/data, logs:/logs"), MOVED},
    {.name = "another target", MOUNTS("data:/srv, logs:/logs"), MOVED},
    {.name = "read-only", MOUNTS("'data:/data:ro', logs:/logs"), MOVED},
    {.name = "an anonymous volume", MOUNTS("/data, logs:/logs"), MOVED},
    {.name = "a directory of the project", MOUNTS("./rows:/data, logs:/logs"), MOVED},
    {.name = "a directory of the host", MOUNTS("/srv/x:/data, logs:/logs"), MOVED "|" GAINS("/srv/x")},
    {.name = "a tmpfs", MOUNTS("{type: tmpfs, target: /data}, logs:/logs"), MOVED},
    {.name = "two volumes swapped",
     MOUNTS("logs:/data, data:/logs"),
     MOVED "|mounts --force *name: systemd-shop-logs*"},
    {.name = "another directory of the host",
     WEB("volumes: [/srv/b:/data]"),
     "mounts --force *is in /srv/a*restore that mount*|" GAINS("/srv/b"),
     .before = WEB("volumes: [/srv/a:/data]")},
    {.name = "a tmpfs over the data",
     DB("tmpfs: /data/pg"),
     "mounts --force *the new mount at /data/pg hides a part*"},
    {.name = "a read-only mount over the data",
     MOUNTS(DATA ", logs:/logs, '/srv:/data/pg:ro'"),
     "mounts --force *hides a part*|" GAINS("/srv")},
    {.name = "another PGDATA",
     ENV(PASSWORD ", PGDATA: /data/18"),
     "mounts --force *no longer name /data/pg*|*new data directory /data/18*"},
    {.name = "a data directory in the command", DB("command: serve --datadir /srv"), ASTRAY "|" ASTRAY},
    {.name = "a data directory in the entrypoint", DB("entrypoint: serve --datadir /srv"), ASTRAY "|" ASTRAY},
    {.name = "another working directory",
     DB("working_dir: /tmp"),
     "mounts --force *leaves its working directory /data*",
     .before = DB("working_dir: /data")},
    {.name = "a unit that is no container",
     SHOP(BOTH),
     "mounts --force *has data, and is no container*",
     .is_plain_unit = true},
    {.name = "other driver_opts",
     PROJECT("shop", BOTH, "data: {driver_opts: {type: tmpfs, device: tmpfs}}"),
     "volume-files --force shop-db.service: the volume data gets other driver_opts*"},
    {.name = "other driver_opts for a converted volume",
     PROJECT("shop", BOTH, "data: {driver_opts: {type: tmpfs, device: tmpfs}}"),
     "volume-files error *: undo that",
     .is_converted = true},
    {.name = "other labels of a volume",
     PROJECT("shop", BOTH, "data: {labels: {a: b}}"),
     "volume-files warning *keeps its old labels"},

    /* ---- databases ---- */
    {.name = "a major version",
     DB("image: postgres:18"),
     "databases --force *postgres:17 has written its data, which postgres:18*"},
    {.name = "a tag without a version",
     DB("image: postgres:trixie"),
     "databases --force *postgres:alpine has written*",
     .before = DB("image: postgres:alpine")},
    {.name = "a version with two numbers",
     DB("image: mariadb:11.8"),
     "databases --force *mariadb:11.4 has written*",
     .before = DB("image: mariadb:11.4.2")},
    {.name = "the host name of RabbitMQ",
     DB("image: rabbitmq:4, hostname: b"),
     "databases --force *add \"hostname: a\"*",
     .before = DB("image: rabbitmq:4, hostname: a")},
    {.name = "a built minor version",
     BUILT("A: b"),
     "",
     .before = BUILT(""),
     .image = POSTGRES("17.2", "/data"),
     .image_before = POSTGRES("17.1", "/data")},
    {.name = "a built major version",
     BUILT("A: b"),
     "databases --force *postgres:17 has written its data, which postgres:18*",
     .before = BUILT(""),
     .image = POSTGRES("18.0", "/data"),
     .image_before = POSTGRES("17.1", "/data")},
    {.name = "a built image with another PGDATA",
     BUILT("A: b"),
     "mounts --force *no longer name /data *|*new data directory /data/new*",
     .before = BUILT(""),
     .image = POSTGRES("17.1", "/data/new"),
     .image_before = POSTGRES("17.1", "/data")},

    /* ---- writers ---- */
    {.name = "a second writer",
     WEB("volumes: [data:/data]"),
     "writers --force shop-web.service: *has the data of db*"},
    {.name = "a second writer by the volume's path",
     WEB("volumes: ['/var/lib//containers/./storage/volumes/systemd-shop-data/_data:/a']"),
     "writers --force *has the data of db*|" GAINS("/var/lib/*")},
    {.name = "replicas with data",
     DB("scale: 2, x-fleet: {}"),
     "protections*|writers --force *its replicas write*shop-data*|writers --force *its replicas "
     "write*shop-logs*"},
    {.name = "data on all machines",
     WEB("volumes: [other:/data], deploy: {mode: global}"),
     "writers --force *runs on all machines*",
     .before = WEB("volumes: [other:/data]")},
    {.name = "the return of a service",
     SHOP(BOTH),
     GETS "the volume systemd-shop-data on node1*|" GETS "*shop-logs*",
     .is_destroyed = true},
    {.name = "another service on left data",
     SHOP("web: {<<: *web, volumes: [/srv/a/part:/srv]}"),
     GETS "/srv/a/part*|" ASKS("/srv/a/part"),
     .before = MOUNTS("/srv/a:/data"),
     .is_destroyed = true},
    {.name = "a return without the data",
     MOUNTS("other:/data"),
     "left-data --force *it returns without the data*systemd-shop-*",
     .is_destroyed = true},
    {.name = "a new service beside left data",
     SHOP("cache: {image: cache:1, volumes: [other:/data]}"),
     "",
     .is_destroyed = true},

    /* ---- settings ---- */
    {.name = "no mirror",
     DB("x-fleet: {}"),
     "protections --force shop-db.service: it loses x-fleet: {MirrorIntervalSec: *1h*"},
    {.name = "no failover",
     SHOP(BOTH),
     "protections --force *{FailoverMaxLossSec*",
     .before = DB("x-fleet: {" MIRROR ", FailoverMaxLossSec: 2h}")},
    {.name = "no lease",
     SHOP(BOTH),
     "protections --force *{OnDisconnect*",
     .before = WEB("x-fleet: {OnDisconnect: stop}")},
    {.name = "no allow-list",
     SITE(""),
     "protections --force *{PublishAllow*",
     .before = SITE("PublishAllow: 192.0.2.1")},
    {.name = "no password",
     SITE(""),
     "protections --force *{PublishPassword*",
     .before = SITE("PublishPassword: staff")},
    {.name = "a job",
     DB("deploy: {mode: replicated-job}, x-fleet: {}"),
     "protections*|placement --force *no longer sticky*Sticky*yes*"},
    {.name = "not sticky", DB("x-fleet: {Sticky: no}"), "protections*|placement --force *without its data*"},
    {.name = "a new name and a new placement",
     PG("x-fleet: {" MIRROR ", MachineOf: web}"),
     RENAMED "|placement --force *away from the data of shop-db*"},
    {.name = "a variable that is gone",
     WEB("user: '${WHO:-root}'"),
     "inputs --force shop-web.service: it was applied with WHO,*",
     .before = WEB("user: '${WHO:-root}'"),
     .env_before = "DB_PASSWORD=s3cret-one\nWHO=www"},
    {.name = "a file that is not named",
     SHOP(BOTH),
     "inputs --force shop-web.service: it was applied with more.yaml,*",
     .more_before = "services: {web: {user: www}}"},
    {.name = "the same file with other keys",
     SHOP(BOTH),
     "",
     .more = "services: {web: {user: app}}",
     .more_before = "services: {web: {user: www}}"},

    /* ---- secrets ---- */
    {.name = "no secret", ENV(PGDATA), LOST},
    {.name = "an empty secret", ENV("PASSWORD: '', " PGDATA), LOST},
    {.name = "one of two equal secrets",
     ENV("TOKEN: '${DB_PASSWORD}', " PGDATA),
     LOST,
     .before = ENV(PASSWORD ", TOKEN: '${DB_PASSWORD}', " PGDATA)},
    {.name = "a new name and a new password",
     PG("environment: {PASSWORD: s3cret-new, " PGDATA "}"),
     RENAMED "|lost-secrets --force --update-credentials shop-pg.service: it loses the secret*"},
    {.name = "another password",
     SHOP(BOTH),
     "changed-secrets --update-credentials shop-db.service: PASSWORD differs*|changed-secrets*URL differs*",
     .env = "DB_PASSWORD=s3cret-two"},
    {.name = "a URL without its password",
     WEB("environment: {URL: 'postgres://db/a'}"),
     "changed-secrets --update-credentials *URL differs*"},
    {.name = "another URL, whose password is not set",
     WEB("environment: {URL: 'postgres://shop:${NO_PASSWORD}@db/b'}"),
     "changed-secrets --force *URL has changed, but keeps*NO_PASSWORD is not set*"},
    {.name = "a variable that is not set",
     ENV(PASSWORD ", " PGDATA ", COLOR: '${COLOR}'"),
     "missing-secrets error *${COLOR:-DEFAULT}"},
    {.name = "a password that is not set",
     ENV(PASSWORD ", " PGDATA ", TOKEN: '${TOKEN}'"),
     "missing-secrets error *set-credential shop-db.TOKEN"},
    {.name = "an optional password", ENV(PASSWORD ", " PGDATA ", TOKEN: null"), ""},
    {.name = "an optional password that is empty",
     ENV(PASSWORD ", " PGDATA ", TOKEN: null, COLOR: red"),
     "",
     .before = ENV(PASSWORD ", " PGDATA ", TOKEN: null"),
     .env = "DB_PASSWORD=s3cret-one\nTOKEN=",
     .env_before = "DB_PASSWORD=s3cret-one\nTOKEN="},
    {.name = "an optional password that the cluster has",
     ENV(PASSWORD ", " PGDATA ", TOKEN: null"),
     NO_VALUE,
     .before = ENV(PASSWORD ", " PGDATA ", TOKEN: null"),
     .env_before = "DB_PASSWORD=s3cret-one\nTOKEN=s3cret-two"},
    {.name = "one missing password of two services",
     SHOP(BOTH ", a: &a {image: a, environment: {TOKEN: '${TOKEN}'}}, b: *a"),
     "missing-secrets error *set-credential shop-a.TOKEN, and likewise for the other services"},
    {.name = "a password with a default",
     ENV(PASSWORD ", " PGDATA ", TOKEN: '${TOKEN:-dev}'"),
     "missing-secrets warning *gets a default*"},

    /* ---- services ---- */
    {.name = "a new name", PG(""), RENAMED},
    {.name = "a new name and another volume", PG("volumes: [other:/data, logs:/logs]"), RENAMED "|" MOVED},
    {.name = "replicas", WEB("scale: 2"), ""},
    {.name = "one container again", WEB("scale: 1"), "", .before = WEB("scale: 2")},
    {.name = "replicas under a new name",
     SHOP("site: {<<: *web, scale: 2}, db: *db"),
     "orphans --prune shop-site@.service: shop-web.service is replaced by*"},
    {.name = "a schedule", WEB("x-fleet: {OnCalendar: daily}"), ""},
    {.name = "no schedule any more",
     SHOP(BOTH),
     "schedules warning *: it loses its schedule, so it starts now*",
     .before = WEB("x-fleet: {OnCalendar: daily}")},
    {.name = "a scheduled job goes",
     SHOP("db: *db"),
     "orphans --prune -: shop-web.service has no active service*",
     .before = WEB("x-fleet: {OnCalendar: daily}")},
    {.name = "a profile",
     DB("profiles: [x]"),
     "orphans --prune -: shop-db.service has no active service*its data stays*"},
    {.name = "a service without data goes",
     SHOP("db: *db"),
     "orphans --prune -: shop-web.service has no active service in the file any more: *"},
    {.name = "a new project name", PROJECT("store", BOTH, VOLUMES), TWIN},
    {.name = "a new project name in another directory",
     PROJECT("store", BOTH, VOLUMES),
     TWIN,
     .path = "sub/compose.yaml"},
    {.name = "another project of another repository",
     PROJECT("store", BOTH, VOLUMES),
     "",
     .url = "rival/site"},
    {.name = "another repository", SHOP(BOTH), CLAIMED " of another repository*", .url = "rival/site"},
    {.name = "a claim hides its orphans", SHOP("db: *db"), CLAIMED, .url = "rival/site"},
    {.name = "a forced claim shows them",
     SHOP("db: *db"),
     CLAIMED "|orphans --prune*",
     .url = "rival/site",
     .is_forced = true},
    {.name = "--force for a claim accepts no loss",
     DB("image: postgres:18"),
     CLAIMED "|databases error *until you have a dump",
     .url = "rival/site",
     .is_forced = true},
    {.name = "--force for a claim accepts no other URL",
     WEB("environment: {URL: 'postgres://shop:${NO_PASSWORD}@db/b'}"),
     CLAIMED "|changed-secrets error *: set all its variables",
     .url = "rival/site",
     .is_forced = true},
    {.name = "a claim names the lines that go",
     SHOP(BOTH),
     CLAIMED "|protections warning *its unit's line User=www",
     .before = WEB("user: www"),
     .url = "rival/site"},
    {.name = "a preview with the original's port",
     WEB("ports: ['81:80']"),
     "preview-ports --force pr-1-shop-web.service: *port 81,*",
     .before = WEB("ports: ['81:80']"),
     .as = "pr-1"},
    {.name = "a preview with another port",
     WEB("ports: ['82:80']"),
     "",
     .before = WEB("ports: ['81:80']"),
     .as = "pr-1"},

    {.name = "a preview with the original's secrets",
     SHOP(BOTH),
     "copy-secrets warning pr-1-shop-db.service: *value for PASSWORD: *|copy-secrets warning *value for URL: "
     "*",
     .as = "pr-1",
     .is_dry_run = true},
    {.name = "a preview with its own secrets",
     SHOP(BOTH),
     "",
     .env = "DB_PASSWORD=s3cret-two",
     .as = "pr-1",
     .is_dry_run = true},
    {.name = "a new service of a preview with the original's secret",
     SHOP("migrate: *web"),
     "copy-secrets warning pr-1-shop-migrate.service: *value for URL: *",
     .as = "pr-1",
     .is_dry_run = true},

    /* ---- access to the machine ---- */
    {.name = "a directory of the machine", WEB("volumes: ['/root/job:/h:ro']"), GAINS("/root/job")},
    {.name = "a device", WEB("devices: [/dev/kvm]"), GAINS("devices")},
    {.name = "a GPU", WEB("gpus: all"), GAINS("gpus")},
    {.name = "several keys",
     WEB("privileged: true, pid: host, cap_add: [SYS_ADMIN, NET_ADMIN], security_opt: "
         "['apparmor:unconfined']"),
     GAINS("cap_add, security_opt, privileged, pid")},
    {.name = "a further capability",
     WEB("cap_add: [NET_ADMIN, SYS_ADMIN]"),
     GAINS("cap_add"),
     .before = WEB("cap_add: [NET_ADMIN]")},
    {.name = "a command on the machine", WEB("x-fleet: {ExecPrepare: +/bin/true}"), GAINS("ExecPrepare")},
    {.name = "a shared mount", WEB("volumes: ['other:/o:rshared']"), GAINS("the mount option rshared")},
    {.name = "a volume that is a disk",
     PROJECT("shop", "db: *db, web: {<<: *web, volumes: [other:/o]}",
             "data: {}, other: {driver_opts: {type: ext4, device: /dev/sda1}}"),
     GAINS("the driver_opts of other")},
    {.name = "a volume that is a directory",
     PROJECT("shop", "db: *db, web: {<<: *web, volumes: [other:/o]}",
             "data: {}, other: {driver_opts: {type: none, o: bind, device: /etc}}"),
     GAINS("/etc")},
    {.name = "a mount becomes writable",
     WEB("volumes: ['/lib/modules:/m']"),
     GAINS("/lib/modules"),
     .before = WEB("volumes: ['/lib/modules:/m:ro']")},
    {.name = "a wider mount",
     WEB("volumes: ['/srv:/a:ro']"),
     GAINS("/srv"),
     .before = WEB("volumes: ['/srv/a:/a:ro']")},
    {.name = "a mount that leaves the old one",
     WEB("volumes: ['/srv/a/b/../../c:/a:ro']"),
     GAINS("/srv/a/b/../../c"),
     .before = WEB("volumes: ['/srv/a:/a:ro']")},
    {.name = "a new name and a new access", PG("privileged: true"), RENAMED "|" GAINS("privileged")},
    {.name = "a new name and the old access",
     PG("privileged: true"),
     RENAMED,
     .before = DB("privileged: true")},
    {.name = "a new service with an access",
     SHOP(BOTH ", agent: {image: agent, pid: host, volumes: ['/:/host:ro']}"),
     ASKS("/, pid")},
    {.name = "a preview with an access",
     WEB("pid: host"),
     ASKS("pid"),
     .before = WEB("pid: host"),
     .as = "pr-1"},
    {.name = "another image with the old access",
     WEB("image: web:2, privileged: true, volumes: ['/srv/a:/a:ro'], x-fleet: {ExecPrepare: +/bin/true}"),
     "",
     .before = WEB("privileged: true, volumes: ['/srv/a:/a:ro'], x-fleet: {ExecPrepare: +/bin/true}")},
    {.name = "a narrower mount at another path",
     WEB("volumes: ['/srv/a/b:/b:ro,z']"),
     "",
     .before = WEB("volumes: ['/srv/a/:/a:ro']")},
    {.name = "harmless keys",
     WEB("cap_add: [CHOWN], privileged: false, volumes: ['/etc/localtime:/etc/localtime', "
         "'/etc/ssl/certs:/certs:ro'], security_opt: [no-new-privileges], ipc: private"),
     ""},
    {.name = "an access goes", SHOP(BOTH), "", .before = WEB("privileged: true")},

    /* ---- the restriction ---- */
    {.name = "no restriction", WEB("x-fleet: {RestrictServices: no}"), UNRESTRICTED},
    {.name = "a name of the host", WEB("extra_hosts: ['host.docker.internal:host-gateway']"), UNRESTRICTED},
    {.name = "the host's network", WEB("network_mode: host"), GAINS("network_mode") "|" UNRESTRICTED},
    {.name = "from no network to an unrestricted one",
     WEB("x-fleet: {RestrictServices: no}"),
     UNRESTRICTED,
     .before = WEB("network_mode: none")},
    {.name = "no network", WEB("network_mode: none"), ""},
    {.name = "a dependency without a port",
     SHOP("db: *db, web: {<<: *web, depends_on: [worker]}, worker: {image: worker}"),
     ""},
    {.name = "a service that had no restriction",
     WEB("user: www, x-fleet: {RestrictServices: no}"),
     "",
     .before = WEB("x-fleet: {RestrictServices: no}")},

    /* ---- the proxies' ports ---- */
    {.name = "port 80 without proxies", WEB("ports: ['80:8080', '443:8443']"), ""},
    {.name = "port 80 beside the proxies",
     WEB("ports: ['80:8080']"),
     "proxy-ports --force shop-web.service: *port 80 of each machine: write " PUBLISH("8080") "*certificates",
     .proxies = PROXIES_ON_ALL_MACHINES},
    {.name = "port 80 with a machine that has no proxy",
     WEB("ports: [{published: 80, target: 3000}]"),
     "proxy-ports warning *cannot run on their machines: write " PUBLISH("3000") "*",
     .proxies = PROXIES_ON_SOME_MACHINES},
    {.name = "both ports",
     WEB("ports: ['80:80', '443:443']"),
     "proxy-ports --force *" PUBLISH(
         "80") "*|proxy-ports --force *port 443 *: remove this entry*certificates*",
     .proxies = PROXIES_ON_ALL_MACHINES},
    {.name = "port 443 beside a URL",
     WEB("ports: ['80:80', '443:443'], x-fleet: {Publish: 'https://a.test 80'}"),
     "proxy-ports --force *port 443 *: remove this entry*certificates*",
     .proxies = PROXIES_ON_ALL_MACHINES},
    {.name = "port 443 beside a URL, before the proxies are there",
     WEB("ports: ['443:443'], x-fleet: {Publish: 'https://a.test 80'}"),
     "proxy-ports warning *port 443,*: remove this entry*"},
    {.name = "only port 443",
     WEB("ports: ['443:8443']"),
     "proxy-ports --force *speak plain HTTP, and write " PUBLISH("8443") "*",
     .proxies = PROXIES_ON_ALL_MACHINES},
    {.name = "port 80 in a range",
     WEB("ports: ['79-81:8079-8081/tcp']"),
     "proxy-ports --force *" PUBLISH("8080") "*",
     .proxies = PROXIES_ON_ALL_MACHINES},
    {.name = "port 80 of the loopback address",
     WEB("ports: ['127.0.0.1:80:80']"),
     "proxy-ports --force *: choose another port of the host",
     .proxies = PROXIES_ON_ALL_MACHINES},
    {.name = "ports that the proxies lack",
     WEB("ports: ['8080:80', '443:443/udp', '80']"),
     "",
     .proxies = PROXIES_ON_ALL_MACHINES},
    {.name = "the advised key",
     WEB("ports: ['80:8080'], x-fleet: {Publish: 'https://example.com 8080'}"),
     "",
     .proxies = PROXIES_ON_ALL_MACHINES},
    {.name = "an unchanged service with port 80",
     WEB("ports: ['80:80']"),
     "",
     .before = WEB("ports: ['80:80']"),
     .proxies = PROXIES_ON_ALL_MACHINES},
};

/* ---- commands ---- */

/* "fleetctl apply", up to the point at which it would send its request. */
struct command {
    struct ctl ctl;
    struct apply_request request;
    struct compose *compose;
};

static void command_done(struct command *command)
{
    apply_request_done(&command->request);
    builds_done(&command->ctl);
    ctl_done(&command->ctl);
}

static void write_file(const char *directory, const char *name, const char *text)
{
    _cleanup_(freep) char *path = xasprintf("%s%s", directory, name);
    FILE *file = fopen(path, "w");

    assert_non_null(file);
    fprintf(file, "%s\n", text);
    assert_int_equal(fclose(file), 0);
}

static void write_checkout(const char *url, const char *path, const char *text, const char *env,
                           const char *more)
{
    _cleanup_(freep) char *config = xasprintf("[remote \"origin\"]\nurl = https://git.test/%s.git", url),
                          *directory = local_file_template_path(path, "");

    unlink("compose.yaml");
    write_file(".git/", "config", config);
    write_file("", path, text);
    write_file(directory, ".env", env ?: "DB_PASSWORD=s3cret-one");
    write_file(directory, "more.yaml", more ?: "");
}

/* Gives db the record of a build. */
static void record_image(struct compose *c, const char *image)
{
    _cleanup_(json_decrefp) json_t *settings = json_loads(image, 0, NULL);
    const struct compose_unit *db = name_map_get(&c->edit.after, "shop-db.service");

    assert_non_null(settings);
    unit_file_remove(db->file, XFLEET_SECTION, RECORD_DATABASE);
    unit_file_remove(db->file, XFLEET_SECTION, RECORD_DATA_PATH);
    programs_record_image(&c->project, settings, db->file);
}

/* Returns whether the edit is complete. Otherwise, a guard of the file has refused it. */
static bool survey(struct command *command, const struct compose_cluster *cluster, const char *path,
                   bool has_more)
{
    const char *const paths[] = {path, "more.yaml"};
    const struct strlist args = {.items = (char **)paths, .count = has_more ? 2 : 1};
    struct apply_source *source = compose_source_new(&command->ctl, cluster, !command->ctl.options.dry_run);

    command->compose = compose_of(source);
    if (apply_request_read(&command->request, source, &args) != CTL_EXIT_DONE) {
        assert_true(source->is_refused);
        return false;
    }
    assert_int_equal(apply_request_build(&command->request, BUILDS_CHECK), CTL_EXIT_DONE);
    apply_request_compare(&command->request, &command->ctl, APPLY_LEVEL_UNKNOWN, NULL);
    assert_int_equal(command->compose->result, 0);
    return true;
}

/* ---- the cluster ---- */

static const struct row *current;
static const struct command *applied;

static json_t *get_revision(const char *name)
{
    const struct compose_unit *unit = name_map_get(&applied->compose->edit.after, name);
    _cleanup_(freep) char *text = unit != NULL ? unit_file_serialize(unit->file, NULL) : NULL;

    if (current->is_plain_unit && streq(name, "shop-db.service"))
        return json_pack("{s:s}", "unitFile", "[Service]\nExecStart=/bin/db\nStateDirectory=db\n");
    return text != NULL ? json_pack("{s:s}", "unitFile", text) : NULL;
}

static json_t *get_application(void)
{
    json_t *units = json_array();

    NAME_MAP_FOREACH (struct compose_unit, unit, &applied->compose->edit.after)
        json_array_append_new(units, json_string(unit->name));
    return json_pack("{s:s, s:s, s:s, s:s, s:o}", "id", "1", "name", "shop", "directory",
                     applied->request.files.directories.items[0], "repository", applied->compose->marks,
                     "units", units);
}

static json_t *get_credentials(void)
{
    json_t *credentials = json_array();

    NAME_SET_FOREACH (name, &applied->compose->missing)
        json_array_append_new(credentials, json_pack("{s:s, s:s}", "name", name->name, "state", "set"));
    return credentials;
}

static bool asks_for(const char *query, const struct compose_unit *unit)
{
    _cleanup_(freep) char *value = xstrdup(strchr(query, '=') + 1);
    char *to = value;

    for (const char *from = value; *from != '\0'; from++) {
        const bool is_escaped = *from == '%';

        *to++ = (char)(is_escaped ? strtol((char[]){from[1], from[2], '\0'}, NULL, 16) : *from);
        from += is_escaped ? 2 : 0;
    }
    *to = '\0';
    if (str_has_prefix(query, "unit="))
        return streq(value, unit->name);
    return state_overlaps(&unit->rules->state.written, &(struct strlist){.items = &value, .count = 1});
}

static json_t *get_homes(const char *query)
{
    json_t *homes = json_array();

    NAME_MAP_FOREACH (struct compose_unit, unit, &applied->compose->edit.after)
        if (current->is_destroyed && asks_for(query, unit))
            json_array_append_new(homes, json_pack("{s:s, s:s, s:o}", "unit", unit->name, "hostname", "node1",
                                                   "leftData", ctl_api_array(&unit->rules->state.written)));
    return json_pack("{s:o}", "homes", homes);
}

static json_t *get_services(void)
{
    if (current->proxies == PROXIES_NOWHERE)
        return json_array();
    return json_pack("[{s:s, s:[{s:s}]}]", "name", "publish-proxy", "instances", "machineID", "1");
}

/* The first one has a proxy, if any has. */
static json_t *get_machines(void)
{
    return json_pack("[{s:s, s:s}, {s:s, s:s}]", "id", "1", "state", "ready", "id", "2", "state",
                     current->proxies == PROXIES_ON_SOME_MACHINES ? "ready" : "lost");
}

static int get(struct ctl *ctl, const char *path, const char *key, json_t **ret, struct err *err)
{
    char name[256];

    if (streq(path, "level"))
        *ret = json_pack("{s:i}", "level", 15);
    else if (applied == NULL) /* The first command meets an empty cluster. */
        *ret = NULL;          /* NOLINT(bugprone-branch-clone): some paths outlast destroyed units. */
    else if (str_has_prefix(path, "status/"))
        *ret = json_pack("{s:[{s:b}]}", "machines", "volumeIsEmpty", current->is_empty);
    else if (str_has_prefix(path, "homes?"))
        *ret = get_homes(path + strlen("homes?"));
    else if (streq(path, "credentials"))
        *ret = get_credentials();
    else if (streq(path, "services"))
        *ret = get_services();
    else if (streq(path, "machines"))
        *ret = get_machines();
    else if (current->is_destroyed)
        *ret = NULL;
    else if (streq(path, "applications"))
        *ret = json_pack("[o]", get_application());
    else if (streq(path, "applications/1"))
        *ret = get_application();
    else if (sscanf(path, "history/%255[^?]", name) == 1)
        *ret = get_revision(name);
    else
        fail_msg("unknown request: %s", path);
    return *ret != NULL ? 0 : -ENOENT;
}

static int read_file(struct ctl *ctl, const struct unit_file *unit, const char *name, struct strbuf *ret,
                     struct err *err)
{
    const struct project_file *file = name_map_get(&applied->compose->project.files, name);

    if (file != NULL)
        strbuf_add(ret, file->content.text);
    return 0;
}

static int has_value(struct ctl *ctl, const char *name, const char *value, struct err *err)
{
    const struct project_credential *credential = name_map_get(&applied->compose->project.credentials, name);
    _cleanup_(freep) char *stored = base64_from_bytes(credential->value, strlen(credential->value));

    return streq(stored, value);
}

static int pull(struct ctl *ctl, const char *image, json_t **ret, struct err *err)
{
    const char *paths = applied == NULL ? current->declared_before : current->declares;

    if (paths == NULL && current->declared_before != NULL)
        fail_msg("%s is pulled", image);
    *ret = json_pack("{s:o}", "volumes", json_loads(paths ?: "[]", 0, NULL));
    return 0;
}

static const struct compose_cluster cluster = {
    .get = get, .read_file = read_file, .has_value = has_value, .pull = pull};

/* ---- the table ---- */

static char *describe(const struct finding *finding)
{
    static const char *const severities[] = {[SEVERITY_REMARK] = " remark",
                                             [SEVERITY_WARNING] = " warning",
                                             [SEVERITY_QUESTION] = " question",
                                             [SEVERITY_ERROR] = " error"};
    const unsigned by = finding->overruled_by;

    return xasprintf(
        "%s%s%s%s%s %s: %s%s%s", finding->check, by == CONSENT_NONE ? severities[finding->severity] : "",
        (by & CONSENT_FORCE) != 0 ? " --force" : "", (by & CONSENT_PRUNE) != 0 ? " --prune" : "",
        (by & CONSENT_UPDATE_CREDENTIALS) != 0 ? " --update-credentials" : "", finding->unit ?: "-",
        finding->what, finding->remedy != NULL ? ": " : "", finding->remedy ?: "");
}

static void assert_targets(const struct compose *c, const char *expected)
{
    const struct compose_unit *db = name_map_get(&c->edit.after, "shop-db.service");
    _cleanup_(strbuf_done) struct strbuf found = {0};

    for (size_t i = 0; i < db->rules->quadlet->mount_count; i++)
        strbuf_addf(&found, " %s", db->rules->quadlet->mounts[i].target);
    assert_string_equal(found.text ?: "", expected);
}

static void judge(const struct row *row, struct findings *ret)
{
    _cleanup_(command_done) struct command first = {0}, second = {.ctl.options.force = row->is_forced};
    const char *path = row->path ?: "compose.yaml";
    bool is_complete;

    write_checkout("acme/shop", "compose.yaml", row->before ?: SHOP(BOTH), row->env_before, row->more_before);
    current = row;
    assert_true(survey(&first, row->declared_before != NULL ? &cluster : NULL, "compose.yaml",
                       row->more_before != NULL));
    if (row->image_before != NULL)
        record_image(first.compose, row->image_before);
    if (row->is_converted)
        NAME_MAP_FOREACH (struct compose_unit, unit, &first.compose->edit.after)
            record_remove(unit->file);
    applied = &first;

    write_checkout(row->url ?: "acme/shop", path, row->after, row->env, row->more);
    second.ctl.options.dry_run = row->is_dry_run;
    second.ctl.options.as = xstrdup(row->as);
    is_complete = survey(&second, &cluster, path, row->more != NULL);
    if (row->image != NULL)
        record_image(second.compose, row->image);
    if (row->targets != NULL)
        assert_targets(second.compose, row->targets);
    guards_judge(&second.compose->edit, GUARDS_OF_FILE, ret);
    if (is_complete)
        guards_judge(&second.compose->edit, GUARDS_OF_UNITS, ret);
    applied = NULL;
}

static void assert_remedy_works(const struct finding *finding)
{
    if (finding->remedy != NULL && strstr(finding->remedy, "--force") != NULL)
        assert_true((finding->overruled_by & CONSENT_FORCE) != 0);
}

static void an_edit_has_its_findings(void **state)
{
    const struct row *row = *state;
    _cleanup_(findings_done) struct findings findings = {0};
    _cleanup_(strlist_done) struct strlist patterns = {0};
    bool is_as_expected;

    judge(row, &findings);
    strlist_add_split(&patterns, row->expected, '|');
    is_as_expected = findings.count == patterns.count;
    for (size_t i = 0; i < findings.count; i++) {
        _cleanup_(freep) char *line = describe(&findings.items[i]);

        printf("%s\n", line);
        assert_remedy_works(&findings.items[i]);
        is_as_expected = is_as_expected && fnmatch(patterns.items[i], line, 0) == 0;
    }
    if (!is_as_expected)
        fail_msg("%s: expected \"%s\"", row->name, row->expected);
}

static bool has_row(const char *guard)
{
    _cleanup_(freep) char *word = xasprintf("%s ", guard);

    for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
        if (strstr(rows[i].expected, word) != NULL)
            return true;
    return false;
}

static void each_guard_has_a_row(void **state)
{
    for (size_t i = 0; guards_name(i) != NULL; i++)
        if (!has_row(guards_name(i)))
            fail_msg("no row expects a finding of %s", guards_name(i));
}

static struct strlist checkout;

static int make_checkout(void **state)
{
    static const char *const variables[] = {
        "DB_PASSWORD", "NO_PASSWORD", "TOKEN", "COLOR", "WHO", "COMPOSE_PROFILES", "COMPOSE_PROJECT_NAME"};

    for (size_t i = 0; i < ARRAY_SIZE(variables); i++)
        unsetenv(variables[i]);
    strlist_add(&checkout, "/tmp/test-compose-guards-XXXXXX");
    if (mkdtemp(checkout.items[0]) == NULL || chdir(checkout.items[0]) < 0)
        return -1;
    return mkdir(".git", 0700) < 0 || mkdir("sub", 0700) < 0;
}

static int remove_checkout(void **state)
{
    addon_directories_remove(&checkout);
    return 0;
}

int main(void)
{
    struct CMUnitTest tests[ARRAY_SIZE(rows) + 1] = {cmocka_unit_test(each_guard_has_a_row)};

    for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
        tests[i + 1] = (struct CMUnitTest){
            .name = rows[i].name, .test_func = an_edit_has_its_findings, .initial_state = (void *)&rows[i]};
    return cmocka_run_group_tests(tests, make_checkout, remove_checkout);
}
