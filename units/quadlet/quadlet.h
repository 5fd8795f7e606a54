/* SPDX-License-Identifier: Apache-2.0 */
/* What the cluster must know of a stored .container or .pod file (docs/design/containers.md). fleet does not
 * translate the file: the generator of each host does. Plain data, a part of struct requirements. */
#pragma once

#include <stdbool.h>

#include "base/cleanup.h"
#include "base/str.h"
#include "units/file.h"
#include "units/quadlet/names.h"
#include "units/quadlet/values.h"
#include "units/quadlet/version.h"

/* The metadata of a machine with Podman's generator. The value is Podman's version. */
#define QUADLET_MACHINE_KEY "podman"
/* The cluster's credential for private registries, in the format of containers-auth.json(5). */
#define QUADLET_REGISTRY_AUTH "registry-auth"
/* Among the state directories of a unit, this prefix marks the name of a Podman volume. */
#define QUADLET_VOLUME_PREFIX "volume:"
/* Among the names of credentials that a host is asked for, this prefix marks a Podman secret. */
#define QUADLET_SECRET_PREFIX "secret:"

/* Further options of QUADLET_SECTION. */
#define QUADLET_DIGEST_OPTION   "Digest"   /* The tag was resolved again, to this digest. */
#define QUADLET_TAG_OPTION      "DigestOf" /* The Image= that was resolved; absent: the present one. */
#define QUADLET_RELEASE_OPTION  "Release"  /* The digest is that of this tag, instead of the tag in Image=. */
#define QUADLET_RELEASER_OPTION "Releaser" /* The user who has released that tag. */
/* Only in requests: a machine that has named that digest. The leader takes these lines out. */
#define QUADLET_RESOLVER_OPTION "ResolvedBy"
#define QUADLET_VOLUME_OPTION   "VolumeName" /* "FILE NAME": the VolumeName= of a .volume file. */
#define QUADLET_MEMBER_OPTION   "Member"     /* Of a pod: the service of one of its containers. */

#define QUADLET_VALUES_MAX 256u  /* Values of one option. */
#define QUADLET_VALUE_MAX  4096u /* Bytes of a value, with each '%' counted as the longest name. */

enum quadlet_image_kind {
    QUADLET_IMAGE_NONE,    /* A pod, or a container with Rootfs=. */
    QUADLET_IMAGE_TAG,     /* In a registry. The cluster keeps one digest for the revision. */
    QUADLET_IMAGE_DIGEST,  /* In a registry, and the name has a digest. */
    QUADLET_IMAGE_VARYING, /* In a registry, and the name has a specifier: each machine resolves the tag. */
    QUADLET_IMAGE_LOCAL,   /* The host has it: localhost/NAME, an image id, or Pull=never. */
    QUADLET_IMAGE_ARCHIVE, /* A file or directory: oci-archive:PATH, docker-archive:PATH, oci:PATH, ... */
};

/* A .pod, .network or .volume file that the unit names. It is at the top of the unit's manifest. */
struct quadlet_companion {
    enum quadlet_kind kind;
    char *file;     /* "data.volume"; for "data@%i.volume", that is "data@.volume". */
    char *instance; /* Of such a template; NULL: it is none. */
};

struct quadlet {
    enum quadlet_kind kind; /* A container or a pod. */
    char *file_name;        /* With the unit's instance: "web@1.container". */
    enum quadlet_image_kind image_kind;
    char *image;                      /* "": there is none. */
    char digest[QUADLET_DIGEST_SIZE]; /* QUADLET_DIGEST_OPTION; "": the text has none. */
    char *release, *releaser;         /* Their options, if the text has a digest; otherwise "". */
    struct quadlet_companion *companions;
    size_t companion_count, companion_capacity;
    struct quadlet_mount *mounts; /* Volume= and Mount= */
    size_t mount_count, mount_capacity;
    struct quadlet_port *ports; /* The fixed ports of PublishPort=. */
    size_t port_count, port_capacity;
    struct strlist members;  /* Of a pod: the units of its containers. */
    struct strlist secrets;  /* The names in Secret=. */
    struct strlist networks; /* Network=, without the options behind a colon. */
    struct strlist devices;  /* The names of those that it cannot start without (devices.h). */
    bool may_create_devices; /* It has a command before its start, such as modprobe. */
    struct podman_need podman;
    bool too_large; /* Values beyond the limits were left out. */
};

/* Reads a stored unit file. NULL: it is an ordinary unit. %n, %N, %p and %i are replaced for the unit 'name',
 * as far as a template allows; 'name' may be NULL. The caller owns the result. */
struct quadlet *quadlet_new(const struct unit_file *file, const char *name);
void quadlet_free(struct quadlet *quadlet);
DEFINE_FREEP(struct quadlet, quadlet)

/* QUADLET_DIGEST_OPTION; "": there is none, or Image= was edited since. The caller owns it. */
char *quadlet_get_digest(const struct unit_file *file);

/* Replaces it, and any release, by a digest of the file's Image=; "": it has none from now on. */
void quadlet_set_digest(struct unit_file *file, const char *digest);

/* The pod of a container; NULL: it has none. */
const struct quadlet_companion *quadlet_pod(const struct quadlet *quadlet);

/* The devices; none if 'quadlet' is NULL. */
const struct strlist *quadlet_devices(const struct quadlet *quadlet);
bool quadlet_may_create_devices(const struct quadlet *quadlet); /* NULL: false. */

/* Whether the cluster keeps a digest for the unit, and whether a machine may have to pull its image.
 * 'quadlet' may be NULL. */
bool quadlet_has_tag(const struct quadlet *quadlet);
bool quadlet_pulls(const struct quadlet *quadlet);

/* Whether hosts pull or load an image for it of which the cluster never knows a digest. */
static inline bool quadlet_lacks_digest(const struct quadlet *quadlet)
{
    return quadlet->image_kind == QUADLET_IMAGE_ARCHIVE || quadlet->image_kind == QUADLET_IMAGE_VARYING;
}
