/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/leader/joining/certificates.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/hostname.h"
#include "base/log.h"
#include "base/name_map.h"
#include "base/times.h"
#include "fleetd/journal/message_ids.h"
#include "fleetd/leader/joining/admission.h"
#include "fleetd/leader/sessions/succession.h"
#include "fleetd/leader/state.h"
#include "fleetd/security/authority.h"
#include "raftstore/registry/rotation.h"

#define AGAIN_MS            10000u /* After this time, a host that has not renewed its certificate is asked again. */
#define WARNING_INTERVAL_MS (24ull * 3600 * 1000)

/* The certificate of a host with a session. */
struct holder {
    uint64_t not_after_ms;
    uint8_t certified_by[FINGERPRINT_SIZE];
    struct pki_ips ips;
    /* When the host was asked to renew; 0: not since it got this certificate, or not in this session. */
    uint64_t renew_sent_ms;
    bool may_request; /* The host was asked to renew, and has not sent its request yet. */
};

struct certifier {
    struct leader *leader;
    struct name_map holders; /* By machine id. */
    /* The fingerprint of the authority that 'issuing_key' and 'issuing_ends_ms' belong to. */
    uint8_t issuing[FINGERPRINT_SIZE];
    uint8_t issuing_key[FINGERPRINT_SIZE];
    uint64_t issuing_ends_ms;
    uint64_t next_warning_ms; /* The earliest time for the next warning about its expiry. */
    uint64_t sent_since_ms;   /* The step of a rotation that the hosts know. */
    enum registry_rotation sent_rotation;
    uint64_t postponed_ms; /* For succession_postpones(). */
    bool stepping;         /* A command for the next step of a rotation is under way. */
};

static const struct registry *registry_of(const struct certifier *certifier)
{
    return store_registry(certifier->leader->store);
}

/* Reads key and end of the authority that issues certificates now. False: the cluster is insecure. */
static bool read_issuing_key(struct certifier *certifier)
{
    const struct registry_authority *issuing = &registry_authorities(registry_of(certifier))->issuing;
    struct pki_info info;
    struct err err = {0};
    int r;

    if (issuing->certificate == NULL)
        return false;
    if (memcmp(certifier->issuing, issuing->fingerprint, FINGERPRINT_SIZE) == 0)
        return true;
    r = pki_read(issuing->certificate, issuing->certificate_size, &info, &err);
    if (r < 0) {
        log_error("Cannot read the cluster's CA certificate: %s", err_text(&err, r));
        return false;
    }
    memcpy(certifier->issuing, issuing->fingerprint, FINGERPRINT_SIZE);
    memcpy(certifier->issuing_key, info.key_id, FINGERPRINT_SIZE);
    certifier->issuing_ends_ms = info.not_after_ms;
    return true;
}

/* ---- telling hosts ---- */

/* The lifetime of a certificate that is signed now. It ends with its authority at the latest. */
static uint64_t lifetime_ms(const struct certifier *certifier, uint64_t now_wall_ms)
{
    uint64_t wanted_ms = registry_setting_number(registry_of(certifier), SETTING_CERTIFICATE_LIFETIME);
    uint64_t ends_ms = certifier->issuing_ends_ms;
    uint64_t left_ms = ends_ms > now_wall_ms ? ends_ms - now_wall_ms : 0;

    return left_ms < wanted_ms ? left_ms : wanted_ms;
}

/* Clients of the API check the address at which they reach a host against its certificate. */
static bool lacks_address(const struct certifier *certifier, const struct holder *holder)
{
    const struct registry_machine *machine = registry_machine(registry_of(certifier), name_map_name(holder));
    _cleanup_(freep) char *host = machine != NULL ? hostname_of_address(machine->cluster_address) : NULL;

    return machine != NULL &&
           (pki_ips_lack(&holder->ips, machine->public_ip) || pki_ips_lack(&holder->ips, host));
}

static bool is_due(const struct certifier *certifier, const struct holder *holder)
{
    uint64_t now = wall_ms();

    return rotation_certificate_due(holder->not_after_ms, holder->certified_by, certifier->issuing_key,
                                    lifetime_ms(certifier, now), now) ||
           lacks_address(certifier, holder);
}

/* Tells a host which authorities to trust. 'renew': also asks it to renew its certificate, if that is due. */
static void send_credentials(struct certifier *certifier, struct holder *holder, bool renew)
{
    Fleet__Credentials credentials = FLEET__CREDENTIALS__INIT;
    struct authority_bundle bundle;

    authority_bundle(registry_of(certifier), &bundle);
    credentials.roots = bundle.roots;
    credentials.n_roots = bundle.root_count;
    credentials.renew = renew && is_due(certifier, holder);
    if (credentials.renew) {
        holder->renew_sent_ms = now_ms();
        holder->may_request = true;
    }
    downlink_send(certifier->leader->downlink, name_map_name(holder),
                  SESSION_DOWN(CREDENTIALS, .credentials = &credentials));
}

void certifier_opened(struct certifier *certifier, const char *machine_id, const struct pki_info *shown)
{
    struct holder *holder;

    if (shown == NULL || !read_issuing_key(certifier))
        return;
    holder = NAME_MAP_ENSURE(&certifier->holders, machine_id, struct holder);
    holder->not_after_ms = shown->not_after_ms;
    holder->ips = shown->ips;
    memcpy(holder->certified_by, shown->issuer, FINGERPRINT_SIZE);
    holder->renew_sent_ms = 0;
    holder->may_request = false;
    /* The next tick asks for the renewal: a machine may open any number of sessions. */
    send_credentials(certifier, holder, false);
}

void certifier_closed(struct certifier *certifier, const char *machine_id)
{
    name_map_remove(&certifier->holders, name_map_get(&certifier->holders, machine_id));
}

/* ---- signing ---- */

static void answer(struct certifier *certifier, const char *machine_id, Fleet__Certificate *certificate)
{
    downlink_send(certifier->leader->downlink, machine_id,
                  SESSION_DOWN(CERTIFICATE, .certificate = certificate));
}

/* Signs for the machine as the registry has it. What the host claims in its request does not count. */
static int sign(struct certifier *certifier, const struct registry_machine *machine,
                const Fleet__CertificateRequest *request, struct pki_blob *ret, struct err *err)
{
    Fleet__RegisterMachine described = FLEET__REGISTER_MACHINE__INIT;

    described.machine_id = (char *)machine->id;
    described.hostname = machine->hostname;
    described.public_ip = machine->public_ip;
    described.cluster_address = machine->cluster_address;
    return authority_certify(registry_of(certifier), &described, &request->request, wall_ms(), ret, err);
}

void certifier_requested(struct certifier *certifier, const char *machine_id,
                         const Fleet__CertificateRequest *request)
{
    const struct registry_machine *machine = registry_machine(registry_of(certifier), machine_id);
    struct holder *holder = name_map_get(&certifier->holders, machine_id);
    Fleet__Certificate certificate = FLEET__CERTIFICATE__INIT;
    struct authority_bundle bundle;
    _cleanup_(pki_blob_done) struct pki_blob signature = {0};
    struct pki_info info;
    struct err err = {0};
    int r;

    if (holder == NULL || machine == NULL || !machine->registered)
        return; /* The machine was removed a moment ago. */
    if (!holder->may_request)
        return; /* The host has its certificate, and will be asked when it needs another one. */
    holder->may_request = false;
    r = sign(certifier, machine, request, &signature, &err);
    if (r >= 0)
        r = pki_read(signature.data, signature.size, &info, &err);
    if (r >= 0 && !registry_key_fits(machine, machine->server_id, info.key_id, sizeof info.key_id))
        r = err_set(&err, -EACCES, "the request is for another key than the one that it joined with");
    if (r < 0) {
        admission_log(certifier->leader, NULL, "Cannot renew the certificate of machine %s: %s", machine_id,
                      err_text(&err, r));
        certificate.error = (char *)err_text(&err, r);
        answer(certifier, machine_id, &certificate);
        return;
    }
    authority_bundle(registry_of(certifier), &bundle);
    bundle.chain[0] = (ProtobufCBinaryData){.len = signature.size, .data = signature.data};
    certificate.chain = bundle.chain;
    certificate.n_chain = bundle.chain_count;
    certificate.roots = bundle.roots;
    certificate.n_roots = bundle.root_count;
    holder->not_after_ms = info.not_after_ms;
    holder->ips = info.ips;
    holder->renew_sent_ms = 0;
    memcpy(holder->certified_by, info.issuer, FINGERPRINT_SIZE);
    log_debug("Renewed the certificate of machine %s", machine_id);
    answer(certifier, machine_id, &certificate);
}

/* ---- rotation ---- */

static void on_stepped(enum store_outcome outcome, const struct registry_result *result, const char *reason,
                       void *data)
{
    struct leader *leader = data;

    if (leader->certifier == NULL)
        return;
    leader->certifier->stepping = false;
    if (outcome != STORE_APPLIED)
        log_warn("A step of the CA rotation failed: %s; retrying", reason);
}

static void step(struct certifier *certifier, enum rotation_step next)
{
    Fleet__Command command = FLEET__COMMAND__INIT;
    Fleet__RotateAuthority rotate = FLEET__ROTATE_AUTHORITY__INIT;
    bool issues = next == ROTATION_STEP_ISSUE;

    log_message(LOG_NOTICE, log_fields(MESSAGE_ROTATION),
                issues ? "All machines trust the new CA, which issues certificates from now on"
                       : "All machines have certificates from the new CA; the old CA is no longer trusted");
    rotate.step =
        issues ? FLEET__ROTATION_STEP__ROTATION_STEP_ISSUE : FLEET__ROTATION_STEP__ROTATION_STEP_FINISH;
    command.if_term = store_term(certifier->leader->store);
    command.body_case = FLEET__COMMAND__BODY_ROTATE_AUTHORITY;
    command.rotate_authority = &rotate;
    certifier->stepping = true;
    store_propose(certifier->leader->store, &command, on_stepped, certifier->leader);
}

void certifier_update(struct certifier *certifier)
{
    const struct registry_authorities *authorities;
    enum rotation_step next;

    if (!store_leads(certifier->leader->store) || !read_issuing_key(certifier))
        return;
    authorities = registry_authorities(registry_of(certifier));
    if (authorities->since_wall_ms != certifier->sent_since_ms ||
        registry_rotation(authorities) != certifier->sent_rotation) {
        certifier->sent_since_ms = authorities->since_wall_ms;
        certifier->sent_rotation = registry_rotation(authorities);
        NAME_MAP_FOREACH (struct holder, holder, &certifier->holders)
            send_credentials(certifier, holder, true);
    }
    next = rotation_next(registry_of(certifier), certifier->issuing_key);
    if (next == ROTATION_STEP_NONE || certifier->stepping)
        return;
    /* The last step ends all spare connections that hosts have not replaced yet. */
    if (next != ROTATION_STEP_FINISH ||
        !succession_postpones(certifier->leader, "the end of the CA rotation", &certifier->postponed_ms))
        step(certifier, next);
}

static void warn_of_expiry(struct certifier *certifier, uint64_t now)
{
    _cleanup_(freep) char *when = NULL;

    if (now < certifier->next_warning_ms || !authority_expires_soon(certifier->issuing_ends_ms, wall_ms()))
        return;
    certifier->next_warning_ms = now + WARNING_INTERVAL_MS;
    when = wall_format(certifier->issuing_ends_ms);
    log_message(
        LOG_WARNING, log_fields(MESSAGE_AUTHORITY_EXPIRES),
        "The cluster's certificate authority expires at %s, and all certificates with it. Run \"fleetctl "
        "rotate-authority\" before then",
        when);
}

void certifier_tick(struct certifier *certifier)
{
    uint64_t now = now_ms();

    certifier_update(certifier);
    if (!read_issuing_key(certifier))
        return;
    warn_of_expiry(certifier, now);
    if (now < certifier->leader->reconnects.spread_end_ms) /* A new leader renews the leases first. */
        return;
    NAME_MAP_FOREACH (struct holder, holder, &certifier->holders)
        if (is_due(certifier, holder) &&
            (holder->renew_sent_ms == 0 || now - holder->renew_sent_ms >= AGAIN_MS))
            send_credentials(certifier, holder, true);
}

/* ---- life ---- */

struct certifier *certifier_new(struct leader *leader)
{
    struct certifier *certifier = NEW0(struct certifier);

    certifier->leader = leader;
    return certifier;
}

void certifier_free(struct certifier *certifier)
{
    if (certifier == NULL)
        return;
    name_map_done(&certifier->holders, NULL);
    free(certifier);
}
