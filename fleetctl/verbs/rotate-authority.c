/* SPDX-License-Identifier: Apache-2.0 */
/* rotate-authority: begins a rotation and waits for its end, or prints its progress. The cluster completes
 * it by itself. */
#include <config.h>

#include <errno.h>
#include <stdio.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetctl/output/listing.h"
#include "fleetctl/output/output.h"
#include "fleetctl/verbs.h"
#include "fleetctl/wait/retry.h"

#define LOOK_MS 300u
/* After this time without progress it prints what it waits for. */
#define SAY_MS      3000u
#define DEADLINE_MS (10 * 60 * 1000u)

static const char *word_of(const char *stage)
{
    if (streq(stage, "spreading"))
        return "until all machines trust the new CA";
    return "until all machines have certificates from the new CA";
}

static char *awaited(struct ctl *ctl, const json_t *authority)
{
    struct strbuf text = {0};
    const json_t *machine;
    size_t i;

    json_array_foreach (json_object_get(authority, "waiting"), i, machine) {
        _cleanup_(freep) char *name = ctl_machine_name(ctl, ctl_api_text(machine, "machineID"), NULL);

        strbuf_addf(&text, "%s%s (%s)", i > 0 ? ", " : "", name, ctl_api_text(machine, "state"));
    }
    return strbuf_take(&text);
}

static char *date_of(const json_t *object, const char *key)
{
    _cleanup_(freep) char *text = listing_moment(object, key);

    return xstrdup(text[0] != '\0' ? text : "-");
}

static void print_status(struct ctl *ctl, const json_t *authority)
{
    const char *stage = ctl_api_text(authority, "stage");
    _cleanup_(freep) char *machines = awaited(ctl, authority), *until = date_of(authority, "expires"),
                          *since = date_of(authority, "since");

    print_line("Authority: %.*s, valid until %s", ctl->options.full ? 64 : 16,
               ctl_api_text(authority, "fingerprint"), until);
    if (streq(stage, "steady")) {
        printf("Rotation: none in progress\n");
        return;
    }
    print_line("Rotation: waiting %s, since %s", word_of(stage), since);
    print_line("Waiting for: %s", machines[0] != '\0' ? machines : "the next step");
}

static int read_authority(struct ctl *ctl, json_t **ret)
{
    struct err err = {0};
    int r = ctl_read(ctl, "authority", ret, &err);

    return r < 0 ? ctl_fail(&err, r, "Error retrieving the certificate authority") : CTL_EXIT_DONE;
}

static int show(struct ctl *ctl)
{
    _cleanup_(json_decrefp) json_t *authority = NULL;
    int code = read_authority(ctl, &authority);

    if (code != CTL_EXIT_DONE)
        return code;
    if (ctl->options.output != OUTPUT_TEXT)
        listing_print_json(ctl, authority);
    else
        print_status(ctl, authority);
    return CTL_EXIT_DONE;
}

static int act(struct ctl *ctl, const char *action, json_t **ret)
{
    _cleanup_(json_decrefp) json_t *body = json_pack("{s:s}", "action", action);
    struct err err = {0};
    int r = ctl_api_call(ctl->api, "POST", "authority", body, 0, ret, &err);

    if (r >= 0 && *ret == NULL)
        r = err_set(&err, -EBADMSG, "fleetd's response is empty");
    return r < 0 ? ctl_fail(&err, r, "Error rotating the certificate authority") : CTL_EXIT_DONE;
}

/* Prints the progress until the end. Also waits for a new leader. */
static int follow(struct ctl *ctl, json_t *authority)
{
    struct retry retry = {.limit_ms = ctl->options.deadline_ms != 0 ? ctl->options.deadline_ms : DEADLINE_MS,
                          .pause_ms = LOOK_MS};
    _cleanup_(freep) char *said = xstrdup("");
    _cleanup_(json_decrefp) json_t *now = json_incref(authority);

    while (!streq(ctl_api_text(now, "stage"), "steady")) {
        json_t *fresh = NULL;
        struct err err = {0};

        if (retry_elapsed_ms(&retry) >= SAY_MS) {
            _cleanup_(freep) char *machines = awaited(ctl, now);

            if (machines[0] != '\0' && !streq(machines, said)) {
                print_error("Waiting %s: %s", word_of(ctl_api_text(now, "stage")), machines);
                free(said);
                said = TAKE_PTR(machines);
            }
        }
        if (retry_wait(&retry, -ETIME) < 0)
            return ctl_error(
                "The rotation continues: \"fleetctl rotate-authority --status\" shows its progress");
        if (ctl_api_call(ctl->api, "GET", "authority", NULL, 0, &fresh, &err) < 0 || fresh == NULL) {
            print_warning("%s", err.text);
            continue;
        }
        json_decref(now);
        now = fresh;
    }
    print_line("The certificate authority is now %.16s", ctl_api_text(now, "fingerprint"));
    return CTL_EXIT_DONE;
}

int verb_rotate_authority(struct ctl *ctl, const struct strlist *args)
{
    const struct ctl_options *o = &ctl->options;
    _cleanup_(json_decrefp) json_t *authority = NULL;
    int code;

    if (o->show_status + o->cancel + o->force > 1)
        return ctl_usage("fleetctl rotate-authority: --status, --cancel and --force cannot be combined");
    if (o->show_status)
        return show(ctl);
    code = act(ctl, o->cancel ? "cancel" : o->force ? "force" : "rotate", &authority);
    if (code != CTL_EXIT_DONE)
        return code;
    if (o->cancel) {
        printf("The certificate authority is unchanged\n");
        return CTL_EXIT_DONE;
    }
    if (o->no_block) {
        print_status(ctl, authority);
        return CTL_EXIT_DONE;
    }
    return follow(ctl, authority);
}
