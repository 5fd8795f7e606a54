/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/options.h"

#include <assert.h>
#include <ctype.h>
#include <errno.h>
#include <getopt.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/times.h"
#include "base/utf8.h"
#include "fleetctl/abbreviation.h"
#include "fleetctl/client/remembered.h"
#include "fleetctl/output/output.h"
#include "protocol/limits.h"

/* getopt_long() returns ROW_BASE plus the row for an option. */
#define ROW_BASE 1000

#define HELP_COLUMN 35 /* A tab, 26 characters for the option, a space. */

enum kind {
    BOOL, /* A value needs a '='. */
    TEXT,
    OPTIONAL_TEXT, /* A value needs a '='. Without one it is "". */
    LIST,          /* struct strlist: the option may be repeated. */
    INT,
    LINES, /* A number, or "all". */
    SECONDS,
    DEADLINE, /* The same, and 0 is possible. */
    MODE,     /* enum output_mode. */
    TRISTATE,
    PORT,
    IGNORED_BOOL,
    /* Was for the first fleet's etcd: prints a warning. */
    IGNORED_TEXT,
};

/* The help has the order of the rows. */
static const struct row {
    const char *name;
    char letter;
    enum kind kind;
    size_t offset;
    const char *value, *help; /* 'help' NULL: not shown. */
    const char *variant;  /* The row gives an earlier option another help text and letter, for some verbs. */
    const char *alias_of; /* The row is only another name for this option. */
} rows[] = {
#define FIELD(f) .offset = offsetof(struct ctl_options, f)
    {"full", 'l', BOOL, FIELD(full), NULL, "show machine IDs, hashes and columns in full"},
    {"l", .alias_of = "full"},
    {"no-legend", 0, BOOL, FIELD(no_legend), NULL, "do not print the header line"},
    {"fields", 0, TEXT, FIELD(fields), "A,B,...", "show these columns"},
    {"output", 'o', MODE, FIELD(output), "FORMAT", "text, json or json-pretty"},
    {"output", 'o', MODE, FIELD(output), "FORMAT",
     "short, short-iso, short-precise, short-unix, cat, json or json-pretty", .variant = "journal"},
    {"lines", 'n', LINES, FIELD(lines), "N", "show the last N entries, or all"},
    {"since", 'S', TEXT, FIELD(since), "TIME",
     "show entries since this time: -1h, yesterday, \"2026-11-26 14:10\""},
    {"until", 'U', TEXT, FIELD(until), "TIME", "show entries until this time"},
    {"priority", 'p', TEXT, FIELD(priority), "PRIORITY",
     "show entries of this priority or higher (err, 0..4)"},
    {"grep", 'g', TEXT, FIELD(grep), "PATTERN", "show entries whose message matches this regular expression"},
    {"run", 0, INT, FIELD(past_run), "NUMBER",
     "show entries of this job run (see list-runs); -1 is the latest run, -2 the one before"},
    {"pager-end", 'e', BOOL, FIELD(end), NULL, "show the last 1000 entries"},
    {"catalog", 'x', .kind = IGNORED_BOOL}, /* For "-xeu UNIT". */
    {"kind", 0, LIST, FIELD(events.kinds), "KIND,...",
     "show these kinds: unit.crashed, machine, 'rollout.*'"},
    {"user", 0, LIST, FIELD(users), "NAME", "show events caused by this user or client"},
    {"after-cursor", 0, TEXT, FIELD(events.after_cursor), "CURSOR", "begin after the event with this cursor"},
    {"cursor-file", 0, TEXT, FIELD(events.cursor_file), "FILE",
     "begin after the cursor in this file, and update the file"},
    {"exec", 0, TEXT, FIELD(events.exec), "COMMAND",
     "run this shell command for each event, with JSON on stdin"},
    {"state", 0, TEXT, FIELD(state), "STATE,...", "list units in these states: failed, running, ..."},
    {"label", 0, LIST, FIELD(labels), "KEY=VALUE",
     "select units with this label; if repeated, with all these labels"},
    {"failed", 0, BOOL, FIELD(failed), NULL, "list only failed units"},
    {"all", 'a', BOOL, FIELD(all), NULL, "list all units (the default)"},
    {"all", 'a', BOOL, FIELD(all), NULL, "also show Podman's events and repetitions", .variant = "journal"},
    {"all", 'a', BOOL, FIELD(all), NULL, "also list the data of destroyed units", .variant = "list-data"},
    {"signal", 's', TEXT, FIELD(signal), "SIGNAL", "send this signal: HUP, SIGUSR1, 9 (default TERM)"},
    {"kill-whom", 0, TEXT, FIELD(whom), "WHOM", "signal these processes: main, control or all (the default)"},
    {"kill-who", .alias_of = "kill-whom"},
    {"property", 'p', LIST, FIELD(properties), "NAME,...", "show only these properties"},
    {"value", 0, BOOL, FIELD(value), NULL, "show values without property names"},
    {"follow", 'f', BOOL, FIELD(follow), NULL, "keep showing new entries"},
    {"f", .alias_of = "follow"},
    {"sudo", .kind = IGNORED_BOOL}, /* No command runs on a host. */
    {"no-block", 0, BOOL, FIELD(no_block), NULL, "do not wait for the operation to finish"},
    {"block-attempts", 0, INT, FIELD(block_attempts), "N",
     "wait at most 2N seconds (0: 10 minutes; negative: no limit)"},
    {"automatic", 0, BOOL, FIELD(automatic), NULL, "let the cluster decide again whether the machines vote"},
    {"deadline", 0, DEADLINE, FIELD(deadline_ms), "TIME", "stop waiting after this time"},
    {"replace", 0, BOOL, FIELD(replace), NULL, "replace stored units that differ from the local files"},
    {"dry-run", 0, BOOL, FIELD(dry_run), NULL, "show the changes without making them"},
    {"all-at-once", 0, BOOL, FIELD(at_once), NULL, "skip the rolling update and change all instances now"},
    {"if-unchanged", 0, TEXT, FIELD(if_unchanged), "INDEX",
     "apply only if the units are unchanged since --dry-run printed this index"},
    {"as", 0, TEXT, FIELD(as), "NAME", "make a separate application, with NAME- before all its names"},
    {"prune", 0, BOOL, FIELD(prune), NULL, "destroy units whose files or Compose services were removed"},
    {"pull", 0, BOOL, FIELD(pull), NULL,
     "resolve image tags again, and update the containers whose image has changed"},
    {"no-build", 0, BOOL, FIELD(no_build), NULL,
     "build no images: containers keep those that they have in the cluster"},
    {"regenerate", 0, BOOL, FIELD(regenerate), NULL,
     "also renew the units of a Compose file's unchanged services"},
    {"update-credentials", 0, BOOL, FIELD(update_credentials), NULL,
     "replace the credentials that differ from a Compose file's secrets"},
    {"install", 0, BOOL, FIELD(install), NULL,
     "first install the programs of RequiresProgram= that hosts lack"},
    {"now", 0, BOOL, FIELD(now), NULL, "also ask for its secrets, install its programs, and apply it"},
    {"purge", 0, BOOL, FIELD(purge), NULL,
     "also delete the data and credentials that only this application has"},
    {"tag", 0, TEXT, FIELD(tag), "TAG", "release this tag (default: the last released one, resolved again)"},
    {"resolved", 0, TEXT, FIELD(file), "FILE", "release the digests of the earlier pulls in this file"},
    {"fatal-warnings", 0, BOOL, FIELD(fatal_warnings), NULL, "exit with 1 if there is a warning"},
    {"message", 'm', TEXT, FIELD(message), "TEXT", "record this message in the history"},
    {"to", 0, INT, FIELD(to), "REVISION", "roll back to this revision (default: the last healthy one)"},
    {"release", 0, INT, FIELD(release), "N", "return the application to its state after this release"},
    {"revision", 0, LIST, FIELD(revisions), "N", "use this revision instead of the current one"},
    {"generated", 0, BOOL, FIELD(generated), NULL,
     "show the generated unit files that systemd reads on each machine"},
    {"empty", 0, BOOL, FIELD(empty), NULL, "start on the new machine without the unit's state"},
    {"copied", 0, BOOL, FIELD(copied), NULL, "start with the state that you have copied to MACHINE"},
    {"what", 0, TEXT, FIELD(what), "state|moved|failed",
     "delete the data, its old copies, or those of failed releases"},
    {"mirror", 0, BOOL, FIELD(mirror), NULL, "start on the mirror's copy, without the last writes"},
    {"kept", 0, TEXT, FIELD(kept), "ID", "start on this kept copy, and keep the present data aside"},
    {"allow-setuid", 0, BOOL, FIELD(allow_setuid), NULL, "accept set-uid files from an untrusted machine"},
    {"with-state", 0, BOOL, FIELD(with_state), NULL, "also move sticky units, with their data"},
    {"max-moves", 0, INT, FIELD(max_moves), "N", "move at most N units"},
    {"once", 0, BOOL, FIELD(once), NULL, "print one table and exit"},
    {"iterations", 'n', INT, FIELD(iterations), "COUNT", "exit after COUNT tables"},
    {"delay", 'd', SECONDS, FIELD(delay_ms), "TIME", "refresh at this interval (default 3s)"},
    {"lose", 0, LIST, FIELD(plan.lose), "MACHINE|KEY=VALUE", "assume that these machines are lost"},
    {"lose-any", 0, OPTIONAL_TEXT, FIELD(plan.lose_any), "KEY",
     "simulate the loss of each machine, or of each group with the same value of KEY"},
    {"drain", 0, LIST, FIELD(plan.drain), "MACHINE|KEY=VALUE", "assume that these machines are drained"},
    {"listen", 0, TEXT, FIELD(dashboard.listen), "PORT|unix:PATH",
     "listen on this port of 127.0.0.1 (default: a free one), or on a socket"},
    {"origin", 0, TEXT, FIELD(dashboard.origin), "URL", "set the public URL of your reverse proxy"},
    {"allow-changes", 0, BOOL, FIELD(dashboard.allow_changes), NULL,
     "allow restart, scale, pause, resume, rollback and drain"},
    {"sign", .kind = IGNORED_BOOL}, /* Scripts for the first fleet use it. */
    {"tty", 't', BOOL, FIELD(tty), NULL, "give the command a terminal"},
    {"interactive", 'i', BOOL, FIELD(interactive), NULL,
     "no effect: the command always gets the standard input"},
    {"env", 0, LIST, FIELD(run.environment), "NAME[=VALUE]",
     "set a variable, by default to its value here; also -e"},
    {"publish", 0, LIST, FIELD(publish), "SERVICE=URL",
     "serve the service there; SERVICE:PORT chooses a port"},
    {"machine", 0, TEXT, FIELD(machine), "MACHINE", "select this machine (ID or host name)"},
    {"machine", 0, TEXT, FIELD(machine), "MACHINE", "put the data on this machine", .variant = "restore"},
    {"replace", 0, BOOL, FIELD(replace), NULL, "replace data that is in use; it is kept",
     .variant = "restore"},
    {"database", 0, LIST, FIELD(restore.databases), "NAME", "restore this database from its dump"},
    {"into", 0, TEXT, FIELD(restore.into), "NAME", "load the dump into this new database"},
    {"from", 0, TEXT, FIELD(restore.from), "UNIT|APP/", "use the snapshots of this unit or application"},
    {"before", 0, TEXT, FIELD(restore.before), "TIME", "use the last snapshot before this time"},
    {"snapshot", 0, TEXT, FIELD(restore.snapshot), "ID", "use this snapshot"},
    {"from-cluster", 0, TEXT, FIELD(restore.cluster), "ID", "use the snapshots of this cluster"},
    {"lost", 0, BOOL, FIELD(restore.lost), NULL, "restore only units whose home is lost"},
    {"allow-empty", 0, BOOL, FIELD(restore.allow_empty), NULL, "start without data that no snapshot has"},
    {"undo", 0, TEXT, FIELD(restore.undo), "ID", "return to the data that this restore has replaced"},
    {"unit", 0, LIST, FIELD(units), "UNIT", "select the machine that has this unit"},
    {"unit", 'u', LIST, FIELD(units), "UNIT", "show entries of this unit or pattern", .variant = "journal"},
    {"user", 'u', LIST, FIELD(users), "USER[:GROUP]", "run the command as this user", .variant = "exec"},
    {"forward-agent", 'A', BOOL, FIELD(forward_agent), NULL, "forward the local ssh agent"},
    {"A", .alias_of = "forward-agent"},
    {"ssh-port", 0, PORT, FIELD(ssh_port), "PORT", "connect to this port (default 22)"},
    {"role", 0, TEXT, FIELD(role), "ROLE", "grant admin, operator, viewer, scheduler or releaser"},
    {"file", 0, TEXT, FIELD(file), "FILE", "write to this file (default NAME.pem; - is stdout)"},
    {"file", 0, TEXT, FIELD(file), "FILE", "read the value from this file (default: stdin)",
     .variant = "credential"},
    {"compose", 0, TEXT, FIELD(compose), "FILE",
     "take the values from this Compose file, by the names that convert has printed"},
    {"only-on", 0, LIST, FIELD(only_on), "MACHINE,...",
     "give the value only to these machines ('*': to all)"},
    {"readmit", 0, LIST, FIELD(readmit), "MACHINE,...",
     "keep the value; send it to machines that joined with a new key"},
    {"new", 0, BOOL, FIELD(only_new), NULL, "fail if the credential exists with another value"},
    {"new", 0, BOOL, FIELD(only_new), NULL, "keep each setting that differs from its default",
     .variant = "set"},
    {"apply", 0, BOOL, FIELD(apply), NULL, "apply the directory when all data is in place"},
    {"prepare", 0, BOOL, FIELD(prepare), NULL,
     "check the import, place the units and pull their images, but copy nothing"},
    {"no-restart", 0, BOOL, FIELD(no_restart), NULL, "let running units keep the old value"},
    {"with-credentials", 0, BOOL, FIELD(with_credentials), NULL,
     "include the values of credentials, unencrypted"},
    {"ttl", 0, TEXT, FIELD(ttl), "TIME",
     "expire after this time (default 1h for a join token, 365d for a client certificate, 2min for a "
     "dashboard link)"},
    {"unit", 0, LIST, FIELD(units), "UNIT", "send the notice about this unit", .variant = "notice"},
    {"severity", 0, TEXT, FIELD(severity), "SEVERITY", "info (the default), warning or error"},
    {"ttl", 0, TEXT, FIELD(ttl), "TIME", "make it a problem if no further notice comes in this time",
     .variant = "notice"},
    {"as", 0, TEXT, FIELD(as), "UNIT", "end the notice when this unit is destroyed", .variant = "notice"},
    {"clear", 0, BOOL, FIELD(clear), NULL, "remove the notice"},
    {"uses", 0, INT, FIELD(uses), "N", "admit at most N hosts (default: no limit)"},
    {"list", 0, BOOL, FIELD(list), NULL, "list join tokens"},
    {"revoke", 0, TEXT, FIELD(revoke), "ID", "revoke this token"},
    {"token-file", 0, TEXT, FIELD(token_file), "FILE", "read the join token from this file (- is stdin)"},
    {"voters", 0, INT, FIELD(voters), "N", "set the number of voters: 1, 3, 5 or 7"},
    {"status", 0, BOOL, FIELD(show_status), NULL, "only show the progress of the rotation"},
    {"cancel", 0, BOOL, FIELD(cancel), NULL,
     "cancel the rotation, if the new CA has not issued a certificate yet"},
    {"package", 0, LIST, FIELD(setup.packages), "FILE", "install this tarball of fleet"},
    {"network", 0, TEXT, FIELD(setup.network), "CIDR", "let new hosts use their addresses in this range"},
    {"replace", 0, LIST, FIELD(setup.replace), "MACHINE", "remove this lost machine", .variant = "setup"},
    {"replace-machine", 0, LIST, FIELD(setup.replace)}, /* See spell_setup_option(). */
    {"force", 0, BOOL, FIELD(force), NULL,
     "take over or share another application's units, services or data; accept missing programs, data on "
     "another machine, or an older add-on"},
    {"force", 0, BOOL, FIELD(force), NULL,
     "delete data that another application needs, or an old copy that is changed, in use, or the only one",
     .variant = "clean"},
    {"force", 0, BOOL, FIELD(force), NULL, "purge data that another running application needs",
     .variant = "destroy"},
    {"force", 0, BOOL, FIELD(force), NULL, "stop the units that fit on no other machine", .variant = "leave"},
    {"force", 0, BOOL, FIELD(force), NULL, "start with --empty although a mirror has a copy",
     .variant = "move"},
    {"force", 0, BOOL, FIELD(force), NULL, "remove it although a unit uses it",
     .variant = "remove-credential"},
    {"force", 0, BOOL, FIELD(force), NULL, "remove a machine that still has units",
     .variant = "remove-machine"},
    {"force", 0, BOOL, FIELD(force), NULL, "roll back although a unit gets other data",
     .variant = "rollback"},
    {"with-state", 0, BOOL, FIELD(with_state), NULL, "also take the data back to the restore point",
     .variant = "rollback"},
    {"force", 0, BOOL, FIELD(force), NULL, "continue without the unreachable machines",
     .variant = "rotate-authority"},
    {"force", 0, BOOL, FIELD(force), NULL,
     "use the volumes of --like although it runs, or has its data on another machine", .variant = "run"},
    {"force", 0, BOOL, FIELD(force), NULL,
     "remove running replicas although the remaining ones are not active", .variant = "scale"},
    {"force", 0, BOOL, FIELD(force), NULL,
     "store an empty value, or passwords or a certificate that the proxies cannot use",
     .variant = "set-credential"},
    {"quiet", 'q', BOOL, FIELD(quiet), NULL, "suppress fleetctl's own output"},
    {"verify", 0, BOOL, FIELD(verify), NULL, "check that FILE is a valid backup instead of writing it"},
    {"wait", 0, BOOL, FIELD(run.wait), NULL, "show the command's output and exit with its status"},
    {"wait", 0, BOOL, FIELD(run.wait), NULL, "wait until the cluster is running and no unit is starting",
     .variant = "cluster"},
    {"pipe", 'P', BOOL, FIELD(run.pipe), NULL,
     "like --wait, but pass input, output and errors byte for byte"},
    {"like", 0, TEXT, FIELD(run.like), "UNIT",
     "use the settings, files and credentials of this service or container"},
    {"entrypoint", 0, TEXT, FIELD(run.entrypoint), "COMMAND",
     "replace the container's entry point; may be empty"},
    {"all", 0, BOOL, FIELD(all), NULL, "run on every machine that fits, and wait", .variant = "run"},
    {"unit", 'u', LIST, FIELD(units), "NAME", "set the unit name (default run-RANDOM)", .variant = "run"},
    {"property", 'p', LIST, FIELD(properties), "NAME=VALUE",
     "set a unit option: MemoryMax=1G, MachineMetadata=zone=a, ...", .variant = "run"},
    {"setenv", 'E', LIST, FIELD(run.environment), "NAME[=VALUE]", "set an environment variable"},
    {"setenv", 'E', LIST, FIELD(run.environment), "KEY[=VALUE]",
     "write a setting; a secret one comes from the variable KEY or a prompt", .variant = "add"},
    {"description", 0, TEXT, FIELD(run.description), "TEXT", "set the unit description"},
    {"uid", 0, TEXT, FIELD(run.uid), "USER", "run as this user"},
    {"gid", 0, TEXT, FIELD(run.gid), "GROUP", "run as this group"},
    {"nice", 0, TEXT, FIELD(run.nice), "NICE", "run with this nice level"},
    {"slice", 0, TEXT, FIELD(run.slice), "SLICE", "run in this slice"},
    {"working-directory", 0, TEXT, FIELD(run.working_directory), "PATH", "run in this directory"},
    {"same-dir", 0, BOOL, FIELD(run.same_dir), NULL, "run in the current directory"},
    {"times", 0, INT, FIELD(run.times), "N", "run N times; %i in the command is the number of the run"},
    {"parallel", 0, INT, FIELD(run.parallel), "N", "limit concurrent runs to N"},
    {"keep", 0, BOOL, FIELD(run.keep), NULL, "keep the unit after the command exits"},
    {"collect", 'G', BOOL, FIELD(run.collect), NULL, NULL}, /* As without it. */
    {"all", 0, BOOL, FIELD(all), NULL, "reboot all machines", .variant = "reboot"},
    {"required", 0, BOOL, FIELD(reboot.required), NULL, "reboot the machines that have /run/reboot-required"},
    {"parallel", 0, INT, FIELD(run.parallel), "N", "reboot N machines at a time (default 1)",
     .variant = "reboot"},
    {"until", 0, TEXT, FIELD(until), "TIME", "begin no reboot after this time: +2h, 05:00",
     .variant = "reboot"},
    {"allow-downtime", 0, BOOL, FIELD(reboot.allow_downtime), NULL,
     "accept downtime of units that cannot move, or of the leader"},
    {"resume", 0, BOOL, FIELD(reboot.resume), NULL, "retry the failed machine, and continue"},
    {"cancel", 0, BOOL, FIELD(cancel), NULL, "remove the named machines, or all, from the queue",
     .variant = "reboot"},
    {"cancel", 0, BOOL, FIELD(cancel), NULL, "end the move, and keep the unit on its machine",
     .variant = "move"},
    {"endpoint", 0, TEXT, FIELD(endpoint), "URL", "connect to this unix, http or https URL"},
    {"tunnel", 0, TEXT, FIELD(tunnel), "HOST[:PORT]", "connect through this host with ssh"},
    {"cluster", 0, TEXT, FIELD(cluster), "NAME", "use this remembered cluster"},
    {"request-timeout", 0, SECONDS, FIELD(request_timeout_ms), "TIME",
     "set the request timeout (default 10s)"},
    {"ca-file", 0, TEXT, FIELD(ca_file), "FILE", "https: trust these CA certificates"},
    {"cert-file", 0, TEXT, FIELD(cert_file), "FILE", "https: use this client certificate"},
    {"key-file", 0, TEXT, FIELD(key_file), "FILE", "https: use this private key"},
    {"ssh-username", 0, TEXT, FIELD(ssh_username), "NAME", "ssh: log in as this user"},
    {"ssh-timeout", 0, SECONDS, FIELD(ssh_timeout_ms), "TIME", "ssh: set the connection timeout"},
    {"strict-host-key-checking", 0, TRISTATE, FIELD(host_key_checking), NULL,
     "ssh: =false accepts any host key"},
    {"known-hosts-file", 0, TEXT, FIELD(known_hosts_file), "FILE", "ssh: read host keys from this file"},
    {"hostnames", 0, BOOL, FIELD(hostnames), NULL, "name machines by host name, also in a pipe"},
    {"debug", 0, BOOL, FIELD(debug), NULL, "print every request on stderr"},
    {"no-pager", .kind = IGNORED_BOOL}, /* There is no pager. */
    {"driver", 0, TEXT, FIELD(driver), "API", NULL},
    {"etcd-cafile", .alias_of = "ca-file"},
    {"etcd-certfile", .alias_of = "cert-file"},
    {"etcd-keyfile", .alias_of = "key-file"},
    {"etcd-key-prefix", .kind = IGNORED_TEXT},
    {"experimental-api", .kind = IGNORED_BOOL},
    {"help", 'h', BOOL, FIELD(help), NULL, "show help"},
    {"h", .alias_of = "help"},
    {"version", 'v', BOOL, FIELD(version), NULL, "show the version"},
#undef FIELD
};

static_assert(ARRAY_SIZE(rows) <= OPTIONS_ROWS_MAX, "'given' has an element for each row");

static const struct row *first_row_named(const char *name)
{
    const struct row *row = rows;

    while (!streq(row->name, name))
        row++;
    return row;
}

/* Returns the row that has the option's kind and field. */
static const struct row *resolve_alias(const struct row *row)
{
    return row->alias_of != NULL ? first_row_named(row->alias_of) : row;
}

/* Whether 'word' is in the list 'names', at its end or before one of the characters in 'ends'. */
static bool has_word(const char *names, const char *word, const char *ends)
{
    for (const char *p = strstr(names, word); p != NULL; p = strstr(p + 1, word))
        if ((p == names || p[-1] == ' ') && strchr(ends, p[strlen(word)]) != NULL)
            return true;
    return false;
}

/* Whether 'names' has exactly this row or, for an alias, its option. */
static bool is_listed(const struct row *row, const char *names)
{
    _cleanup_(freep) char *variant =
        row->variant != NULL ? xasprintf("%s:%s", row->name, row->variant) : NULL;

    return has_word(names, variant != NULL ? variant : resolve_alias(row)->name, " ");
}

/* getopt_long() finds the first row of a name, so every variant allows that row, too. */
static bool is_allowed(const struct row *row, const char *names)
{
    return is_listed(row, names) || (row->variant == NULL && has_word(names, row->name, ":"));
}

static bool takes_value(const struct row *row)
{
    const enum kind kind = resolve_alias(row)->kind;

    return kind != BOOL && kind != TRISTATE && kind != IGNORED_BOOL && kind != OPTIONAL_TEXT;
}

static int parse_bool(const char *text, bool *ret, struct err *err)
{
    static const char *const yes[] = {"1", "t", "T", "TRUE", "true", "True", "yes"};
    static const char *const no[] = {"0", "f", "F", "FALSE", "false", "False", "no"};
    const bool value = text == NULL || STR_INDEX(yes, text) >= 0;

    if (!value && STR_INDEX(no, text) < 0)
        return err_set(err, -EINVAL, "\"%s\" is neither true nor false", text);
    *ret = value;
    return 0;
}

static int parse_int(const char *text, int *ret, struct err *err)
{
    char *end;
    long n;

    errno = 0;
    n = strtol(text, &end, 10);
    if (end == text || *end != '\0' || errno != 0 || n > INT_MAX || n < INT_MIN)
        return err_set(err, -EINVAL, "\"%s\" is not a number", text);
    *ret = (int)n;
    return 0;
}

static int parse_lines(const char *text, int *ret, struct err *err)
{
    if (!streq(text, "all"))
        return parse_int(text, ret, err);
    *ret = OPTIONS_LINES_ALL;
    return 0;
}

static int parse_port(const char *text, int *ret, struct err *err)
{
    int port, r = parse_int(text, &port, err);

    if (r < 0)
        return r;
    if (port < 1 || port > 65535)
        return err_set(err, -EINVAL, "\"%s\" is not a valid port", text);
    *ret = port;
    return 0;
}

static int parse_seconds(const char *text, uint64_t *ret_ms, struct err *err)
{
    uint64_t ms;
    int r = duration_parse(text, &ms, err);

    if (r < 0)
        return r;
    if (ms == 0 || ms > INT_MAX)
        return err_set(err, -EINVAL, "\"%s\" is out of range", text);
    *ret_ms = ms;
    return 0;
}

/* 0 is stored as a millisecond, because a deadline of 0 means that none is given. */
static int parse_deadline(const char *text, uint64_t *ret_ms, struct err *err)
{
    uint64_t ms;

    if (duration_parse(text, &ms, NULL) < 0 || ms > 0)
        return parse_seconds(text, ret_ms, err);
    *ret_ms = 1;
    return 0;
}

static int parse_mode(const char *text, enum output_mode *ret, struct err *err)
{
    static const char *const words[] = {
        [OUTPUT_TEXT] = "text",
        [OUTPUT_JSON] = "json",
        [OUTPUT_JSON_PRETTY] = "json-pretty",
        [OUTPUT_SHORT] = "short",
        [OUTPUT_SHORT_ISO] = "short-iso",
        [OUTPUT_SHORT_PRECISE] = "short-precise",
        [OUTPUT_SHORT_UNIX] = "short-unix",
        [OUTPUT_CAT] = "cat",
    };

    int i = STR_INDEX(words, text);

    if (i >= 0) {
        *ret = (enum output_mode)i;
        return 0;
    }
    return err_set(err, -EINVAL,
                   "\"%s\" is not an output format (use text, json or json-pretty; journal also has short, "
                   "short-iso, short-precise, short-unix and cat)",
                   text);
}

static int set_value(struct ctl_options *o, const struct row *row, const char *value, struct err *err)
{
    const struct row *option = resolve_alias(row);
    void *field = (char *)o + option->offset;
    bool yes;
    int r;

    if (row != option && str_has_prefix(row->name, "etcd-"))
        print_warning("--%s is deprecated, use --%s", row->name, option->name);
    switch (option->kind) {
    case BOOL: return parse_bool(value, field, err);
    case TRISTATE:
        r = parse_bool(value, &yes, err);
        if (r == 0)
            *(enum tristate *)field = yes ? TRISTATE_YES : TRISTATE_NO;
        return r;
    case PORT: return parse_port(value, field, err);
    case IGNORED_BOOL: return parse_bool(value, &yes, err);
    case IGNORED_TEXT: print_warning("--%s has no effect: fleetd does not use etcd", row->name); return 0;
    case INT: return parse_int(value, field, err);
    case LINES: return parse_lines(value, field, err);
    case SECONDS: return parse_seconds(value, field, err);
    case DEADLINE: return parse_deadline(value, field, err);
    case MODE: return parse_mode(value, field, err);
    case TEXT:
    case OPTIONAL_TEXT:
        free(*(char **)field);
        *(char **)field = xstrdup(value != NULL ? value : "");
        return 0;
    case LIST: strlist_add(field, value); return 0;
    }
    return -EINVAL;
}

/* Returns FLEETCTL_REQUEST_TIMEOUT for request-timeout. */
static char *variable_name(const char *option)
{
    char *name = xasprintf("FLEETCTL_%s", option);

    for (char *p = name; *p != '\0'; p++)
        *p = *p == '-' ? '_' : (char)toupper((unsigned char)*p);
    return name;
}

/* Whether the option is a global setting, unlike --help and --version. */
static bool is_setting(const struct row *row)
{
    return is_listed(row, OPTIONS_GLOBAL) && !is_listed(row, "help version");
}

static void read_environment(struct ctl_options *o)
{
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        _cleanup_(freep) char *variable = variable_name(rows[i].name);
        const char *value = getenv(variable);
        struct err err = {0};
        int r;

        if (value == NULL || value[0] == '\0' || !is_setting(&rows[i]))
            continue;
        r = set_value(o, &rows[i], value, &err);
        if (r < 0)
            print_warning("%s is ignored: %s", variable, err_text(&err, r));
    }
}

/* Returns the option that the misspelled 'word' (without dashes) may mean, or NULL. */
static const char *nearest(const char *word)
{
    const char *best = NULL;
    unsigned least = UINT_MAX;

    if (streq(word, "json"))
        return "output=json";
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
        if (rows[i].help != NULL && str_is_nearer(word, rows[i].name, &least))
            best = rows[i].name;
    return best;
}

/* Options of systemd-run(1) that mean nothing in a cluster, and what fleetctl has instead. */
static const struct {
    const char *name, *answer;
} habits[] = {
    {"--on-calendar", "write a .timer unit for the service, and use fleetctl apply"},
    {"--on-active", "write a .timer unit for the service, and use fleetctl apply"},
    {"--pty", "a job has no terminal: fleetctl ssh MACHINE COMMAND"},
    {"--remain-after-exit", "use --keep to keep the unit and its result"},
    {"--scope", "a command always runs as a service"},
    {"--service-type", "a command always runs as a job (Type=oneshot); for a service, write a unit file and "
                       "use fleetctl apply"},
    {"--shell", "use fleetctl ssh MACHINE to open a shell"},
};

static int refuse_long(const char *arg, struct err *err)
{
    _cleanup_(freep) char *name = xstrndup(arg, strcspn(arg, "="));
    const char *meant = nearest(name + strspn(name, "-"));

    for (size_t i = 0; i < ARRAY_SIZE(habits); i++)
        if (streq(habits[i].name, name))
            return err_set(err, -EINVAL, "there is no %s: %s", name, habits[i].answer);
    if (meant != NULL)
        return err_set(err, -EINVAL, "unknown flag: %s (did you mean --%s?)", name, meant);
    return err_set(err, -EINVAL, "unknown flag: %s", name);
}

/* Describes getopt_long()'s error. */
static int refuse(int c, char **argv, struct err *err)
{
    const char *arg = argv[optind - 1];

    if (c == ':')
        return err_set(err, -EINVAL, "flag needs an argument: %s", arg);
    if (optopt != 0 && optopt < ROW_BASE)
        return err_set(err, -EINVAL, "unknown shorthand flag: '%c'", optopt);
    return refuse_long(arg, err);
}

/* Returns the row for a result of getopt_long(). */
static const struct row *find_row(int c)
{
    if (c >= ROW_BASE)
        return &rows[c - ROW_BASE];
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
        if (rows[i].letter == c)
            return &rows[i];
    return NULL;
}

/* Whether the verb decides which row this letter means. No verb has two such rows, and all take a value. */
static bool is_shared(int letter)
{
    for (size_t i = 0; i < ARRAY_SIZE(rows) && letter != 0; i++)
        if (rows[i].letter == letter && first_row_named(rows[i].name) != find_row(letter))
            return true;
    return false;
}

/* Whether the option 'word' takes the next word of the command line as its value. */
static bool wants_next(const char *word)
{
    if (!str_has_prefix(word, "--")) {
        for (const char *letter = word + 1; *letter != '\0'; letter++) {
            const struct row *row = find_row(*letter);

            if (row == NULL || takes_value(row))
                return row != NULL && letter[1] == '\0';
        }
        return false;
    }
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
        if (streq(rows[i].name, word + 2))
            return takes_value(&rows[i]);
    return false;
}

/* Whether "-fields=unit" means "--fields=unit". Only a complete name counts, so that "-fn5" stays three
 * options. */
static bool is_long_with_one_dash(const char *word)
{
    const size_t size = strcspn(word, "=") - 1;

    for (size_t i = 0; i < ARRAY_SIZE(rows) && size > 1 && word[1] != '-'; i++)
        if (strlen(rows[i].name) == size && memcmp(rows[i].name, word + 1, size) == 0)
            return true;
    return false;
}

/* Returns a copy of 'word'. A long option gets two dashes and its whole name. */
static char *spell_option(const char *word)
{
    _cleanup_(freep) char *prefix = xstrndup(word, strcspn(word, "="));
    struct abbreviation abbreviation = {.prefix = prefix};

    if (is_long_with_one_dash(word))
        return xasprintf("-%s", word);
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        _cleanup_(freep) char *name = xasprintf("--%s", rows[i].name);

        abbreviation_offer(&abbreviation, name, first_row_named(rows[i].name)->name);
    }
    if (abbreviation.meant == NULL)
        return xstrdup(word);
    return xasprintf("--%s%s", (const char *)abbreviation.meant, word + strlen(prefix));
}

/* For "exec", -e takes a value, also behind -i and -t. For other verbs it is the switch of journalctl. */
static void add_exec_option(const char *word, struct strlist *words)
{
    const char *letter = word + 1 + strspn(word + 1, "it");

    if (*letter != 'e' || is_long_with_one_dash(word)) {
        strlist_take(words, spell_option(word));
        return;
    }
    if (letter > word + 1)
        strlist_take(words, xstrndup(word, (size_t)(letter - word)));
    strlist_take(words, letter[1] != '\0' ? xasprintf("--env=%s", letter + 1) : xstrdup("--env"));
}

/* For "setup", --replace takes a value. For other verbs it is a switch. */
static char *spell_setup_option(const char *word)
{
    _cleanup_(freep) char *spelled = spell_option(word);

    if (streq(spelled, "--replace") || str_has_prefix(spelled, "--replace="))
        return xasprintf("--replace-machine%s", strchrnul(spelled, '='));
    return TAKE_PTR(spelled);
}

/* For "restore", --cluster with an ID is the option of the add-on's program. 'next' may be NULL. */
static char *spell_restore_option(const char *word, const char *next)
{
    _cleanup_(freep) char *spelled = spell_option(word), *path = NULL;
    const char *rest = strchrnul(spelled, '='), *value = rest[0] != '\0' ? rest + 1 : next ?: "",
               *id = str_has_prefix(value, "fleet-") ? value + strlen("fleet-") : value;

    if ((!streq(spelled, "--cluster") && !str_has_prefix(spelled, "--cluster=")) ||
        id[strspn(id, "0123456789abcdef")] != '\0')
        return TAKE_PTR(spelled);
    path = remembered_path(value);
    return access(path, F_OK) == 0 ? TAKE_PTR(spelled) : xasprintf("--from-cluster%s", rest);
}

/* Copies the command line, with every long option spelled out, and "--" before the command of "run" or
 * "exec", which may have options of its own. */
static void spell_out(int argc, char **argv, struct strlist *words)
{
    bool options = true, value = false;
    const char *verb = "";
    unsigned position = 0;

    for (int i = 0; i < argc; i++) {
        const bool option = i > 0 && options && !value && argv[i][0] == '-' && argv[i][1] != '\0';

        if (i > 0 && options && !value && !option) {
            if ((position == 1 && streq(verb, "run")) || (position == 2 && streq(verb, "exec"))) {
                strlist_add(words, "--");
                options = false;
            }
            if (position++ == 0)
                verb = argv[i];
        }
        options = options && (value || !streq(argv[i], "--"));
        if (option && streq(verb, "exec"))
            add_exec_option(argv[i], words);
        else if (option && streq(verb, "setup"))
            strlist_take(words, spell_setup_option(argv[i]));
        else if (option && streq(verb, "restore"))
            strlist_take(words, spell_restore_option(argv[i], i + 1 < argc ? argv[i + 1] : NULL));
        else
            strlist_take(words, option ? spell_option(argv[i]) : xstrdup(argv[i]));
        value = option && options && wants_next(words->items[words->count - 1]);
    }
    strlist_take(words, NULL); /* argv ends with NULL. */
}

/* Returns ":Afn:..." for getopt_long(), from the table. */
static char *letters_of_all(void)
{
    struct strbuf letters = {0};

    strbuf_add(&letters, ":");
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
        if (rows[i].letter != 0 && find_row(rows[i].letter) == &rows[i])
            strbuf_addf(&letters, "%c%s", rows[i].letter, takes_value(&rows[i]) ? ":" : "");
    return strbuf_take(&letters);
}

static int set_option(struct ctl_options *o, const struct row *row, const char *value, struct err *err)
{
    int r = set_value(o, row, value, err);

    if (r < 0)
        return err_prefix(err, r, "--%s", row->name);
    if (row->offset == offsetof(struct ctl_options, machine))
        strlist_add(&o->machines, value);
    o->given[row - rows] = true;
    o->has_journal_format |= o->output > OUTPUT_JSON_PRETTY;
    return 0;
}

/* Forgets the values that were given by the letter: a later long option has the last word. */
static void forget_shared(struct strlist *shared, char letter)
{
    size_t kept = 0;

    for (size_t i = 0; i < shared->count; i++)
        if (shared->items[i][0] == letter)
            free(shared->items[i]);
        else
            shared->items[kept++] = shared->items[i];
    shared->count = kept;
}

static int read_words(struct ctl_options *o, int argc, char **argv, struct err *err)
{
    _cleanup_(freep) char *letters = letters_of_all();
    struct option table[ARRAY_SIZE(rows) + 1] = {0};
    int c, r;

    /* Rows with the same name are one option. */
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
        table[i] = (struct option){.name = rows[i].name,
                                   .has_arg = takes_value(&rows[i]) ? required_argument : optional_argument,
                                   .val = ROW_BASE + (int)(first_row_named(rows[i].name) - rows)};
    optind = 0; /* Resets getopt_long(): tests parse many times. */
    while ((c = getopt_long(argc, argv, letters, table, NULL)) != -1) {
        const struct row *row = c == '?' || c == ':' ? NULL : find_row(c);

        if (row == NULL)
            return refuse(c, argv, err);
        if (is_shared(c)) {
            strlist_take(&o->shared, xasprintf("%c%s", c, optarg));
            continue;
        }
        if (row->kind != LIST && is_shared(row->letter))
            forget_shared(&o->shared, row->letter);
        r = set_option(o, row, optarg, err);
        if (r < 0)
            return r;
    }
    while (optind < argc)
        strlist_add(&o->args, argv[optind++]);
    return 0;
}

static int read_command_line(struct ctl_options *o, int argc, char **argv, struct err *err)
{
    struct strlist words = {0};
    int r;

    spell_out(argc, argv, &words);
    r = read_words(o, (int)words.count - 1, words.items, err);
    strlist_done(&words);
    return r;
}

int ctl_options_settle(struct ctl_options *o, const char *allowed, struct err *err)
{
    int r = 0;

    for (size_t i = 0; i < o->shared.count && r == 0; i++) {
        const char letter = o->shared.items[i][0];
        const struct row *row = find_row(letter);

        for (size_t j = 0; j < ARRAY_SIZE(rows); j++)
            if (rows[j].letter == letter && is_listed(&rows[j], allowed))
                row = &rows[j];
        r = set_option(o, row, o->shared.items[i] + 1, err);
    }
    return r;
}

/* --cluster wins over the variables that name an address. */
static int prefer_cluster(struct ctl_options *o, struct err *err)
{
    const char *other = ctl_options_given(o, "endpoint tunnel");

    if (ctl_options_given(o, "cluster") == NULL)
        return other == NULL && o->cluster != NULL &&
                       (o->tunnel != NULL || !streq(o->endpoint, OPTIONS_ENDPOINT_DEFAULT))
                   ? err_set(err, -EINVAL,
                             "FLEETCTL_CLUSTER cannot be used with FLEETCTL_ENDPOINT or FLEETCTL_TUNNEL: "
                             "unset one of them")
                   : 0;
    if (other != NULL)
        return err_set(err, -EINVAL, "--cluster cannot be used with --%s", other);
    free(TAKE_PTR(o->tunnel));
    return set_value(o, first_row_named("endpoint"), OPTIONS_ENDPOINT_DEFAULT, err);
}

int ctl_options_parse(struct ctl_options *o, int argc, char **argv, struct err *err)
{
    int r;

    *o = (struct ctl_options){
        .endpoint = xstrdup(OPTIONS_ENDPOINT_DEFAULT),
        .driver = xstrdup(OPTIONS_DRIVER),
        .request_timeout_ms = OPTIONS_REQUEST_TIMEOUT_DEFAULT,
        .run = {.times = -1, .parallel = -1},
        .lines = OPTIONS_LINES_DEFAULT,
    };
    read_environment(o);
    r = read_command_line(o, argc, argv, err) ?: prefer_cluster(o, err);
    if (o->message != NULL) /* JSON takes only UTF-8. */
        utf8_make_plain(o->message);
    if (o->message != NULL && strlen(o->message) > CHANGE_MESSAGE_MAX) {
        print_warning("--message is cut to %u bytes", CHANGE_MESSAGE_MAX);
        utf8_cut(o->message, CHANGE_MESSAGE_MAX);
    }
    return r;
}

void ctl_options_done(struct ctl_options *o)
{
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        void *field = (char *)o + rows[i].offset;

        if (rows[i].kind == TEXT || rows[i].kind == OPTIONAL_TEXT)
            free(TAKE_PTR(*(char **)field)); /* A variant has the same field. */
        else if (rows[i].kind == LIST)
            strlist_done(field);
    }
    strlist_done(&o->args);
    strlist_done(&o->avoided);
    strlist_done(&o->machines);
    strlist_done(&o->shared);
    *o = (struct ctl_options){0};
}

void ctl_options_print_help(const char *names)
{
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        const struct row *row = &rows[i];
        char letter[] = {'-', row->letter, ',', ' ', '\0'};
        _cleanup_(freep) char *name = NULL;

        if (row->help == NULL || !is_listed(row, names))
            continue;
        name = row->kind == OPTIONAL_TEXT
                   ? xasprintf("--%s[=%s]", row->name, row->value)
                   : xasprintf("%s--%s%s%s", letter[1] != 0 ? letter : "", row->name,
                               row->value != NULL ? "=" : "", row->value != NULL ? row->value : "");
        printf("\t%-26s ", name);
        print_wrapped(row->help, HELP_COLUMN, HELP_COLUMN);
    }
}

static void add_word(const struct row *row, const void *field, struct strlist *words)
{
    const enum kind kind = resolve_alias(row)->kind;

    if (kind == TEXT)
        strlist_take(words, xasprintf("--%s=%s", row->name, *(char *const *)field));
    else if (kind == BOOL && *(const bool *)field)
        strlist_take(words, xasprintf("--%s", row->name));
}

void ctl_options_repeat(const struct ctl_options *o, struct strlist *words)
{
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        const void *field = (const char *)o + resolve_alias(&rows[i])->offset;

        if (o->given[i] && field != &o->dry_run && field != &o->if_unchanged)
            add_word(&rows[i], field, words);
    }
}

void ctl_options_pass(const struct ctl_options *o, const char *names, struct strlist *words)
{
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        const void *field = (const char *)o + resolve_alias(&rows[i])->offset;
        const struct strlist *list = rows[i].kind == LIST ? field : NULL;

        if (!o->given[i] || !is_allowed(&rows[i], names))
            continue;
        add_word(&rows[i], field, words);
        for (size_t j = 0; list != NULL && j < list->count; j++)
            strlist_take(words, xasprintf("--%s=%s", rows[i].name, list->items[j]));
    }
}

const char *ctl_options_wrong(const struct ctl_options *o, const char *allowed)
{
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
        if (o->given[i] && !is_allowed(&rows[i], allowed) && !is_listed(&rows[i], OPTIONS_GLOBAL))
            return rows[i].name;
    return NULL;
}

const char *ctl_options_given(const struct ctl_options *o, const char *names)
{
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
        if (o->given[i] && is_allowed(&rows[i], names))
            return rows[i].name;
    return NULL;
}
