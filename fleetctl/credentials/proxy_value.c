/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/credentials/proxy_value.h"

#include <errno.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/times.h"
#include "fleetctl/credentials/logins.h"
#include "fleetctl/credentials/value.h"
#include "fleetctl/output/output.h"
#include "fleetctl/output/terminal.h"
#include "pki/foreign.h"
#include "units/publish.h"

#define OWN_PREFIX  "publish.own."
#define CERTIFICATE "-----BEGIN CERTIFICATE-----"

/* Whether a certificate behind the first one has names. */
static bool has_later_leaf(const char *text)
{
    for (text = strstr(text, CERTIFICATE); text != NULL && (text = strstr(text + 1, CERTIFICATE)) != NULL;) {
        _cleanup_(foreign_certificate_done) struct foreign_certificate later = {0};

        if (foreign_certificate_read(text, strlen(text), &later) && later.names.count > 0)
            return true;
    }
    return false;
}

static const char *find_certificate_fault(const char *text, size_t size)
{
    _cleanup_(foreign_certificate_done) struct foreign_certificate first = {0};

    if (strstr(text, "----------BEGIN") != NULL)
        return "two of its parts are joined without a newline: end each file with one";
    if (!foreign_certificate_read(text, size, &first))
        return "it has no certificate in PEM: join the certificate, its chain and its key with cat";
    if (strstr(text, "BEGIN ENCRYPTED PRIVATE KEY") != NULL || strstr(text, "Proc-Type: 4,ENCRYPTED") != NULL)
        return "its private key is encrypted: decrypt it with openssl pkey";
    if (strstr(text, " PRIVATE KEY-----") == NULL)
        return "it has no private key: append the key in PEM";
    if (first.names.count == 0)
        return has_later_leaf(text)
                   ? "its first certificate is an issuer's: put the site's certificate before its chain"
                   : "its certificate has no DNS name in subjectAltName: get one that has";
    if (!first.has_key)
        return "its private key belongs to another certificate: append the right key";
    if (first.end_wall_ms <= wall_ms())
        return "its certificate has expired: use the renewed one";
    return first.begin_wall_ms > wall_ms() ? "its certificate is not valid yet: store it later" : NULL;
}

/* Scripts of earlier versions may store what the proxies skip, so they only get a warning. */
static bool is_strict(const struct ctl *ctl)
{
    return !ctl->options.force && terminal_has_person();
}

static int check_logins(const struct ctl *ctl, const char *text, struct err *err)
{
    static const char *const faults[] = {
        [LOGIN_LIKE_DES] =
            "it looks like a DES hash, which the proxy takes for the password itself: use openssl passwd -6",
        [LOGIN_MALFORMED] =
            "expected USER:PASSWORD, with up to 64 letters, digits and \"._@+-\", and up to 128 bytes",
        [LOGIN_UNUSABLE] =
            ("the proxy cannot check this hash or locked account: remove the line, or write the password "
             "itself, a hash of openssl passwd -6, or bcrypt with a cost of up to 12"),
    };
    size_t count = 0;

    for (unsigned number = 1; *text != '\0'; number++) {
        const size_t size = strcspn(text, "\n");
        _cleanup_(credential_value_done) struct strbuf line = {0};
        enum login_kind kind;
        bool was_never_accepted;

        strbuf_addf(&line, "%.*s", (int)size - (size > 0 && text[size - 1] == '\r'), text);
        kind = login_kind_of(line.text);
        was_never_accepted = kind == LOGIN_MALFORMED ||
                             (kind == LOGIN_UNUSABLE &&
                              (strstr(line.text, ":$apr1$") != NULL || strstr(line.text, ":{SHA}") != NULL));
        if (faults[kind] != NULL && (was_never_accepted ? !ctl->options.force : is_strict(ctl)))
            return err_set(err, -EINVAL, "line %u: %s", number, faults[kind]);
        if (faults[kind] != NULL)
            print_warning("line %u: %s", number, faults[kind]);
        count += kind == LOGIN_HASH || kind == LOGIN_PASSWORD || kind == LOGIN_LIKE_DES;
        text += size + (text[size] == '\n');
    }
    return count > 0 || ctl->options.force
               ? 0
               : err_set(err, -EINVAL, "it has no line USER:PASSWORD with which a visitor can log in");
}

/* Asks the leader in a dry run. If that fails, the real request reports why. */
static void find_uncovered(struct ctl *ctl, const char *name, const char *base64, struct strlist *ret)
{
    _cleanup_(json_decrefp) json_t *body = json_pack("{s:s, s:b}", "trialValue", base64, "noRestart", true),
                                   *answer = NULL;
    _cleanup_(freep) char *escaped = ctl_api_escape(name), *path = xasprintf("credentials/%s", escaped);

    if (ctl_api_call(ctl->api, "PUT", path, body, 0, &answer, NULL) < 0)
        return;
    JSON_FOREACH (item, json_object_get(answer, "uncovered"))
        if (json_is_string(item))
            strlist_add(ret, json_string_value(item));
}

static int check_certificate(struct ctl *ctl, const char *name, const struct strbuf *value,
                             const char *base64, struct err *err)
{
    const char *fault = find_certificate_fault(value->text, value->size);
    _cleanup_(strlist_done) struct strlist uncovered = {0};
    _cleanup_(freep) char *names = NULL, *text = NULL;

    find_uncovered(ctl, name, base64, &uncovered);
    names = strlist_join(&uncovered, ", ");
    if (uncovered.count > 0)
        text = xasprintf("the value leaves no valid certificate for %s, because %s", names,
                         fault ?: "it is for other names: store it as another credential");
    else if (fault != NULL)
        text = xasprintf("the proxies will skip %s, because %s", name, fault);
    else
        return 0;
    if (is_strict(ctl))
        return err_set(err, -EINVAL, "%s (to store it anyway: --force)", text);
    print_warning("%s", text);
    return 0;
}

int proxy_value_check(struct ctl *ctl, const char *name, const struct strbuf *value, const char *base64,
                      struct err *err)
{
    if (value->size > 0 && str_has_prefix(name, PUBLISH_PASSWORD_PREFIX))
        return check_logins(ctl, value->text, err);
    return value->size > 0 && str_has_prefix(name, OWN_PREFIX)
               ? check_certificate(ctl, name, value, base64, err)
               : 0;
}
