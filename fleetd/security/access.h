/* SPDX-License-Identifier: Apache-2.0 */
/* Decides what a caller may do at the API. Pure: the needed role, the caller and the facts about it go in,
 * and the decision comes out, with the reason for a refusal. The role that a path needs is in the table of
 * fleetd/api/routes.c. pki_role_includes() says which role includes which.
 *
 * The host with the client's connection identifies the caller, and tells the leader (message Caller), which
 * decides. A host that keeps the cluster's data may claim any role for a caller, because it has the
 * authority's key anyway. Any other host may claim at most the setting host_role. So an intruder on such a
 * host gets no further than that.
 *
 *      caller                                   role
 *      local: root, fleetd's own user,          admin
 *             a member of api_socket_group
 *      local: any other user                    viewer with "api_socket_others = read", otherwise none
 *      a client's certificate                   the certificate's, if it is valid and the registry knows it
 *      a host's certificate                     none
 *      TCP without TLS: api_http_listen         the option api_http_role
 *                       metrics_listen          none, but viewer for the paths of fleetd/monitoring.h
 *                       "insecure = true"       admin */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"
#include "pki/pki.h"
#include "protocol/fleet.pb-c.h"
#include "units/name.h"

enum access_kind {
    ACCESS_UNKNOWN, /* Passed on by an older version. */
    ACCESS_LOCAL,   /* Through a Unix socket of the host. */
    ACCESS_CLIENT,
    ACCESS_MACHINE,
    ACCESS_OPEN, /* TCP without TLS. */
};

struct access_caller {
    enum access_kind kind;
    uint32_t uid;                 /* ACCESS_LOCAL */
    char name[PKI_ID_SIZE];       /* The client's name, or the machine's id. */
    char serial[PKI_SERIAL_SIZE]; /* The certificate's serial number. */
    enum pki_role role;           /* As claimed by the host with the connection. */
    /* The certificate's fingerprint; zeroes: passed on by an older version. */
    uint8_t fingerprint[PKI_FINGERPRINT_SIZE];
    char unit[UNIT_NAME_MAX + 1]; /* ACCESS_LOCAL: the system unit of the process; "": unknown. */
};

/* What the registry knows about a client's certificate. */
enum access_certificate {
    ACCESS_CERTIFICATE_UNKNOWN, /* The registry has no certificate with this serial number, or another one. */
    ACCESS_CERTIFICATE_VALID,
    ACCESS_CERTIFICATE_REVOKED,
    ACCESS_CERTIFICATE_EXPIRED,
    ACCESS_CERTIFICATE_UNCHECKED, /* This host has no registry. */
};

/* What the deciding host knows besides. */
struct access_facts {
    bool secure;                         /* The cluster has an authority. */
    enum access_certificate certificate; /* For an ACCESS_CLIENT. */
    const char *via;                     /* The host that has passed the request on, for the reason. */
    enum pki_role via_role;              /* The highest role that this host may claim. */
};

/* The role of a local caller: 'owner' is root, fleetd's own user, or a member of api_socket_group. */
enum pki_role access_local_role(bool owner, bool others_read);

/* Describes a peer with a certificate of this cluster. */
void access_from_certificate(const struct pki_info *info, struct access_caller *ret);

/* Whether the caller has this certificate, as far as an older host has passed that on. */
bool access_has_certificate(const struct access_caller *caller,
                            const uint8_t fingerprint[PKI_FINGERPRINT_SIZE]);

/* 0, or -EACCES with the reason. 'needed' is not PKI_ROLE_NONE. */
int access_check(const struct access_caller *caller, const struct access_facts *facts, enum pki_role needed,
                 struct err *err);

/* Web pages may only read: a browser shows its user's certificate for any website. 'has_origin': the request
 * has the header "Origin", which browsers add to every request other than GET and HEAD (Fetch standard,
 * "append a request Origin header"), and programs do not send. Returns 0, or -EACCES with the reason. */
int access_check_origin(const char *method, bool has_origin, struct err *err);

/* Returns a text for people: "uid 0", "client laptop". The caller owns it. */
char *access_describe(const struct access_caller *caller);

/* For messages between hosts. Values without a meaning become ACCESS_UNKNOWN. 'ret' borrows from the
 * caller. */
void access_to_wire(const struct access_caller *caller, Fleet__Caller *ret);
void access_from_wire(const Fleet__Caller *message, struct access_caller *ret);
