/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/verbs.h"

#include <errno.h>
#include <limits.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/str.h"

#define ANY    SIZE_MAX
#define LIST   (OPTION_FULL | OPTION_NO_LEGEND | OPTION_FIELDS | OPTION_OUTPUT)
#define WAIT   (OPTION_NO_BLOCK | OPTION_BLOCK_ATTEMPTS | OPTION_DEADLINE | OPTION_FULL)
#define CREATE (OPTION_REPLACE | OPTION_SIGN | OPTION_FULL)

#define CREATE_DETAIL                                                         \
    "A unit that is not stored yet is read from the file of that name, or "   \
    "made from its template (stored or local). All units of one command are " \
    "stored together, or none of them."

#define CHECK_DETAIL                                                     \
    "Prints the state of each. Exit status: 0 if at least one is so, 3 " \
    "(is-active) or 1 (is-failed) if not, 4 if there is none of these units."

const struct verb verbs[] = {
    {"apply", VERBS_UNITS, "FILE|FOLDER...", "Make units as their files say, step by step",
     "New units are started. What runs of changed ones is updated as their Update* options say "
     "(fleet.unit(5)), and watched. Unchanged units are left alone, and so are those that \"stop\" has "
     "stopped. Exits with 1 if some new content did not become healthy everywhere.",
     1, ANY, "No files given",
     OPTION_DRY_RUN | OPTION_APPLY | OPTION_AT_ONCE | OPTION_MESSAGE | OPTION_NO_BLOCK | OPTION_DEADLINE |
         OPTION_FULL,
     false, verb_apply},
    {"backup", VERBS_CLUSTER, "FILE|-", "Save the cluster's data in a file",
     "Everything that was acknowledged before is in it: units, what is wanted "
     "of them, where they are, machines, settings; no keys and no secrets of the "
     "cluster's, but those in unit files. \"fleetd --restore FILE\" begins a new "
     "cluster with it. - is standard output.",
     1, 1, "One file must be provided", OPTION_VERIFY, false, verb_backup},
    {"cat", VERBS_UNITS, "UNIT|PATTERN...", "Print stored unit files", NULL, 1, ANY,
     "One unit file must be provided", OPTION_LABEL, false, verb_cat},
    {"client-cert", VERBS_CLUSTER, "NAME", "Make a certificate for the remote API",
     "Makes a key, has the cluster certify it, and writes both, with the cluster's authorities, to one file "
     "that only its owner can read: what --cert-file takes on the computer where it is to be used, or "
     "~/.config/fleet/client.pem there. The key is nowhere else.",
     1, 1, "One name must be provided", OPTION_CLIENT_CERT | OPTION_TTL, false, verb_client_cert},
    {"confirm-lost", VERBS_MACHINES, "MACHINE...", "Say that missing machines will not come back",
     "When more than a third of the machines vanish together, their units "
     "are not started elsewhere until enough of them are back. Nor is a unit "
     "with OnDisconnect=stop of which a lost machine may run an older copy. "
     "This starts those of the named machines elsewhere. Make sure that they "
     "are off.",
     1, ANY, "No machines given", OPTION_FULL, false, verb_confirm_lost},
    {"cordon", VERBS_MACHINES, "MACHINE...", "Place no new units on machines", NULL, 1, ANY,
     "No machines given", OPTION_FULL, false, verb_cordon},
    {"demote", VERBS_MACHINES, "MACHINE...", "Keep machines from voting",
     "Others get their votes first, and leadership if one of them leads. "
     "Refused if that would leave too few voters.",
     1, ANY, "No machines given", OPTION_AUTOMATIC | OPTION_NO_BLOCK | OPTION_DEADLINE | OPTION_FULL, false,
     verb_demote},
    {"destroy", VERBS_UNITS, "UNIT|PATTERN...", "Remove units from the cluster, stopping them first", NULL, 1,
     ANY, "No units given", WAIT | OPTION_LABEL, false, verb_destroy},
    {"diff", VERBS_UNITS, "FILE|FOLDER...", "Compare unit files with what is stored",
     "Exit status: 0 if nothing differs, 1 if something does, 2 for an error.", 1, ANY, "No files given", 0,
     false, verb_diff},
    {"drain", VERBS_MACHINES, "MACHINE...", "Move units off machines, and place no new ones there",
     "A unit is started on its new machine before it is stopped on the old "
     "one. What fits nowhere else stays, and is named with the reason; global "
     "units stay, too. The running command of a service with Type=oneshot has until the --deadline (1h) to "
     "end.",
     1, ANY, "No machines given", OPTION_NO_BLOCK | OPTION_DEADLINE | OPTION_FULL, false, verb_drain},
    {"explain", VERBS_UNITS, "UNIT|PATTERN...", "Say for every machine why the unit is there or not", NULL, 1,
     ANY, "One unit must be provided", OPTION_FULL | OPTION_OUTPUT | OPTION_LABEL, false, verb_explain},
    {"fd-forward", VERBS_OWN, "SOCKET", "Connect stdin and stdout to a Unix socket",
     "The far end of --tunnel; ssh runs it on the host that is tunnelled to.", 1, 1,
     "Provide a single argument", 0, true, verb_fd_forward},
    /* Help is made from this table, so main.c runs it. */
    {"help", VERBS_OWN, "[COMMAND]", "Print help", NULL, 0, 1, NULL, 0, true, NULL},
    {"history", VERBS_UNITS, "UNIT|PATTERN...",
     "List the latest contents of units, and what happened to them",
     "Who stored them, when and why, and what became of them; and who started, stopped or moved it. Fields "
     "of the contents: revision, state, created, user, "
     "message, "
     "reason (the default), hash.",
     1, ANY, "No unit given", LIST | OPTION_LABEL, false, verb_history},
    {"init", VERBS_CLUSTER, "", "Start a cluster, with this host as its first machine",
     "For a host that belongs to no cluster. The cluster makes an authority of its own; by its certificates "
     "all that hosts say to each other is secured.",
     0, 0, NULL, OPTION_INIT | OPTION_FULL, false, verb_init},
    {"is-active", VERBS_UNITS, "UNIT|PATTERN...", "Check whether one of the units is active", CHECK_DETAIL, 1,
     ANY, "No units given", OPTION_QUIET | OPTION_LABEL, false, verb_is_active},
    {"is-failed", VERBS_UNITS, "UNIT|PATTERN...", "Check whether one of the units has failed", CHECK_DETAIL,
     1, ANY, "No units given", OPTION_QUIET | OPTION_LABEL, false, verb_is_failed},
    {"join", VERBS_CLUSTER, "HOST[:PORT]...", "Make this host a machine of a cluster",
     "For a host that belongs to no cluster. The secret of the token is sent only to who proves to be of the "
     "cluster that the token is for. Waits until the host is in, for 30 seconds unless --deadline says "
     "otherwise.",
     1, ANY, "No addresses of members given", OPTION_JOIN | OPTION_DEADLINE | OPTION_FULL, false, verb_join},
    {"join-token", VERBS_CLUSTER, "", "Make, list or revoke tokens that let hosts in",
     "Prints the token alone: it is a secret, and goes into a file that only root can read. Fields of "
     "--list: id, state, expires, used (the default), created.",
     0, 0, NULL, OPTION_JOIN_TOKEN | OPTION_TTL | LIST, false, verb_join_token},
    {"journal", VERBS_UNITS, "UNIT|PATTERN...", "Print what units have written to journals",
     "The entries of all machines that have the units, by time. With --since or --until all of that time, "
     "unless "
     "--lines is given.",
     0, ANY, NULL,
     OPTION_LINES | OPTION_FOLLOW | OPTION_OUTPUT | OPTION_FORMAT | OPTION_SEARCH | OPTION_PAST_RUN |
         OPTION_UNIT | OPTION_MACHINE | OPTION_LABEL | OPTION_SUDO | OPTION_SSH_PORT,
     false, verb_journal},
    {"kill", VERBS_UNITS, "UNIT|PATTERN...", "Send a signal to the processes of units",
     "On every machine that has them. What is wanted of the units stays as it is: one that is to restart "
     "does.",
     1, ANY, "No units given", OPTION_SIGNAL | OPTION_FULL | OPTION_LABEL, false, verb_kill},
    {"leave", VERBS_CLUSTER, "", "Take this host out of its cluster",
     "Drains it, removes it, and waits until it has forgotten that it was a machine of the cluster. It gets "
     "in again "
     "only with a new token.",
     0, 0, NULL, OPTION_FORCE | OPTION_DEADLINE | OPTION_FULL, false, verb_leave},
    {"list-client-certs", VERBS_CLUSTER, "", "List who has a certificate for the remote API",
     "Fields: name, role, state, expires, serial (the default), issued.", 0, 0, NULL, LIST, false,
     verb_list_client_certs},
    {"list-machines", VERBS_MACHINES, "", "List the machines of the cluster",
     "Fields: machine, ip, metadata (the default), hostname, state, availability, address, units, version, "
     "level, memory, othermemory, cpus, othercpus.",
     0, ANY, NULL, LIST, false, verb_list_machines},
    {"list-members", VERBS_MACHINES, "", "List who votes, who leads, and what is under way",
     "Fields: machine, hostname, role, leader, state, preference, spread (the "
     "default), address, server. What is under way, and why, is said on stderr.",
     0, 0, NULL, LIST, false, verb_list_members},
    {"list-rollouts", VERBS_UNITS, "[UNIT|PATTERN...]", "List how far new contents are",
     "Fields: unit, revision, state, progress, changed, reason (the default), user, message, labels.", 0, ANY,
     NULL, LIST | OPTION_LABEL, false, verb_list_rollouts},
    {"list-runs", VERBS_UNITS, "[UNIT|PATTERN...]", "List the runs of jobs, and the jobs that wait",
     "Also those of services that timers start. Fields: unit, run, planned, begin, duration, machine, "
     "result, reason (the default), end, exit, cpu, memory, invocation, hash, labels.",
     0, ANY, NULL, LIST | OPTION_LABEL, false, verb_list_runs},
    {"list-services", VERBS_UNITS, "[SERVICE|PATTERN...]", "List the services that units announce",
     "With the addresses of the machines where they are active. Fields: service, ports, active, addresses "
     "(the "
     "default), dns, units.",
     0, ANY, NULL, LIST | OPTION_LABEL, false, verb_list_services},
    {"list-settings", VERBS_CLUSTER, "", "List what is set for the whole cluster",
     "Fields: name, value, default, limits, meaning (all but limits are the default).", 0, 0, NULL, LIST,
     false, verb_list_settings},
    {"list-timers", VERBS_UNITS, "[UNIT|PATTERN...]", "List the timers that run, and when they elapse next",
     "Chosen by their own names, or those of the units that they start. Fields: unit, next, left, last, "
     "passed, "
     "machine, activates, result, reason (the default), labels.",
     0, ANY, NULL, LIST | OPTION_LABEL, false, verb_list_timers},
    {"list-unit-files", VERBS_UNITS, "[UNIT|PATTERN...]", "List what is stored, and where it is placed",
     "Fields: unit, hash, dstate, state, target (the default), tmachine, global, desc, result, reason, "
     "labels.",
     0, ANY, NULL, LIST | OPTION_STATES | OPTION_LABEL, false, verb_list_unit_files},
    {"list-units", VERBS_UNITS, "[UNIT|PATTERN...]", "List what machines report about their units",
     "Fields: unit, machine, active, sub (the default), load, hash, result, error, labels.", 0, ANY, NULL,
     LIST | OPTION_STATES | OPTION_LABEL, false, verb_list_units},
    {"load", VERBS_UNITS, "UNIT|PATTERN...", "Place units on machines, without starting them", CREATE_DETAIL,
     1, ANY, "No units given", CREATE | WAIT | OPTION_LABEL, false, verb_load},
    {"pause", VERBS_UNITS, "UNIT|PATTERN...", "Halt rollouts of units",
     "What has the new content keeps it. \"resume\" goes on.", 1, ANY, "No units given",
     OPTION_MESSAGE | OPTION_LABEL, false, verb_pause},
    {"promote", VERBS_MACHINES, "MACHINE...", "Have machines vote, rather than others",
     "They vote for as long as they are there; the number of voters stays what "
     "the setting voters says.",
     1, ANY, "No machines given", OPTION_AUTOMATIC | OPTION_NO_BLOCK | OPTION_DEADLINE | OPTION_FULL, false,
     verb_promote},
    {"rebalance", VERBS_MACHINES, "", "Move units to machines that have less to do",
     "For a cluster that is uneven, for example because a machine was away. One unit moves after the other, "
     "as \"drain\" moves them: it is started on its new machine before it is stopped on the old one. Ctrl-C "
     "ends this after the present move.",
     0, 0, NULL, OPTION_DRY_RUN | OPTION_MAX_MOVES | OPTION_OUTPUT, false, verb_rebalance},
    {"reload", VERBS_UNITS, "UNIT|PATTERN...", "Have units read their configuration again",
     "Runs ExecReload= on every machine that has them.", 1, ANY, "No units given",
     OPTION_NO_BLOCK | OPTION_FULL | OPTION_LABEL, false, verb_reload},
    {"remove-machine", VERBS_CLUSTER, "MACHINE...", "Take machines out of the cluster for good",
     "They are told so, stop what they have of the cluster's units, and get in again only with a new token. "
     "One that has units is drained first, or removed with --force: then they are stopped there before they "
     "are started elsewhere. Not even with --force goes one that votes while too few of the other voters "
     "answer.",
     1, ANY, "No machines given", OPTION_FORCE | OPTION_FULL, false, verb_remove_machine},
    {"reset-failed", VERBS_UNITS, "[UNIT|PATTERN...]", "Forget that units have failed",
     "And how often they were started. On every machine that has them; all units, if none is named.", 0, ANY,
     NULL, OPTION_FULL | OPTION_LABEL, false, verb_reset_failed},
    {"resolve", VERBS_MACHINES, "NAME", "Look up the name of a service on this host",
     "Prints the addresses, and how programs of this host find them; or what is missing for that. \"web\" "
     "stands "
     "for web.fleet.internal.",
     1, 1, "No name given", OPTION_OUTPUT, true, verb_resolve},
    {"restart", VERBS_UNITS, "UNIT|PATTERN...", "Restart what runs of units, on every machine",
     "A unit that is loaded, has finished or has failed is started. A unit with Update* options "
     "(fleet.unit(5)) restarts step by step, unless --all-at-once is given.",
     1, ANY, "No units given", WAIT | OPTION_SSH_PORT | OPTION_AT_ONCE | OPTION_LABEL, false, verb_restart},
    {"resume", VERBS_UNITS, "UNIT|PATTERN...", "Go on with rollouts that are paused",
     "Instances that have failed are tried again.", 1, ANY, "No units given",
     OPTION_MESSAGE | OPTION_LABEL | OPTION_NO_BLOCK | OPTION_DEADLINE | OPTION_FULL, false, verb_resume},
    {"revoke-client-cert", VERBS_CLUSTER, "NAME|SERIAL...", "End what certificates can do",
     "By a name: all certificates of that name.", 1, ANY, "No certificates given", 0, false,
     verb_revoke_client_cert},
    {"rollback", VERBS_UNITS, "UNIT|PATTERN...", "Bring back an earlier content of units",
     "The last one that was healthy, or the one that --to says. It is rolled out as their Update* options "
     "say. "
     "\"history\" lists what there is.",
     1, ANY, "No units given",
     OPTION_TO | OPTION_MESSAGE | OPTION_LABEL | OPTION_NO_BLOCK | OPTION_DEADLINE | OPTION_FULL, false,
     verb_rollback},
    {"rotate-authority", VERBS_CLUSTER, "", "Replace the authority that signs certificates",
     "All machines first trust the new authority, then get certificates of it, then forget the old one. "
     "Members stay connected. Connections with a certificate that was forged with the "
     "old authority's key are closed. Machines that are away are waited for; with --force they are left "
     "behind, and "
     "need a new token to come back.",
     0, 0, NULL,
     OPTION_ROTATE | OPTION_FORCE | OPTION_NO_BLOCK | OPTION_DEADLINE | OPTION_FULL | OPTION_OUTPUT, false,
     verb_rotate_authority},
    {"run", VERBS_UNITS, "COMMAND [ARGUMENT...]", "Run a command on a machine of the cluster",
     "As systemd-run(1) does on one machine. With --wait it prints what the command prints, and its exit "
     "status is "
     "the command's; 125 means that fleetctl has failed itself. Without a command, --wait --unit=NAME waits "
     "for one "
     "that was started before.",
     0, ANY, NULL,
     OPTION_RUN | OPTION_UNIT | OPTION_PROPERTY | OPTION_QUIET | OPTION_NO_BLOCK | OPTION_DEADLINE |
         OPTION_MACHINE | OPTION_FULL,
     false, verb_run_command},
    {"scale", VERBS_UNITS, "NAME@=NUMBER...", "Change how many replicas templates have",
     "The cluster keeps so many instances of the template, NAME@1 and so on. The number counts until the "
     "Replicas= line of the unit file changes. A pattern in the place of NAME@ matches templates with "
     "replicas.",
     1, ANY, "No units given", WAIT, false, verb_scale},
    {"set", VERBS_CLUSTER, "NAME=VALUE...", "Set what holds for the whole cluster",
     "fleetctl list-settings shows what there is. NAME= sets back to the "
     "default. All of them are set, or none.",
     1, ANY, "No settings given", 0, false, verb_set},
    {"show", VERBS_UNITS, "UNIT|PATTERN...", "Print the properties that systemd has of units",
     "For scripts. Of a unit on several machines there is one block for each.", 1, ANY, "No units given",
     OPTION_PROPERTY | OPTION_VALUE | OPTION_LABEL, false, verb_show},
    {"ssh", VERBS_MACHINES, "[MACHINE|UNIT] [COMMAND...]", "Open a shell or run a command on a machine",
     "MACHINE is a host name or the beginning of a machine id; a UNIT means "
     "the machine that has it. Before a command with options of its own stands "
     "a --: fleetctl ssh web@1 -- ls -l",
     0, ANY, NULL, OPTION_MACHINE | OPTION_UNIT | OPTION_FORWARD_AGENT | OPTION_SSH_PORT, false, verb_ssh},
    {"start", VERBS_UNITS, "UNIT|PATTERN...", "Place units on machines and start them", CREATE_DETAIL, 1, ANY,
     "No units given", CREATE | WAIT | OPTION_LABEL, false, verb_start},
    {"status", VERBS_UNITS, "[UNIT|PATTERN...]", "Show what systemd says of units, everywhere",
     "As \"systemctl status -l\" does. Exits with 3 if a unit is not active everywhere. Without a unit: how "
     "the "
     "cluster is.",
     0, ANY, NULL, OPTION_FULL | OPTION_OUTPUT | OPTION_LINES | OPTION_SSH_PORT | OPTION_LABEL, false,
     verb_status},
    {"stop", VERBS_UNITS, "UNIT|PATTERN...", "Stop units, leaving them on their machines", NULL, 1, ANY,
     "No units given", WAIT | OPTION_LABEL, false, verb_stop},
    {"submit", VERBS_UNITS, "UNIT...", "Store unit files, without placing the units", CREATE_DETAIL, 1, ANY,
     "No units given", CREATE, false, verb_submit},
    {"top", VERBS_MACHINES, "[UNIT|PATTERN...]", "Show what machines and units reserve and use",
     "Live on a terminal, with the keys of top(1): P, M, T and N sort by CPU, memory, time or name, R turns "
     "the order round, q quits. Otherwise once, as with --once.",
     0, ANY, NULL, OPTION_TOP | OPTION_OUTPUT | OPTION_NO_LEGEND | OPTION_LABEL, false, verb_top},
    {"transfer-leadership", VERBS_MACHINES, "[MACHINE]", "Have another voter lead",
     "The machine, or whichever voter is there. Says who leads when it is done.", 0, 1, NULL,
     OPTION_NO_BLOCK | OPTION_DEADLINE | OPTION_FULL, false, verb_transfer_leadership},
    {"try-restart", VERBS_UNITS, "UNIT|PATTERN...", "Restart units where they are active",
     "On every machine that has them. What does not run is left alone.", 1, ANY, "No units given",
     OPTION_NO_BLOCK | OPTION_FULL | OPTION_LABEL, false, verb_try_restart},
    {"uncordon", VERBS_MACHINES, "MACHINE...", "Place new units on machines again", NULL, 1, ANY,
     "No machines given", OPTION_FULL, false, verb_uncordon},
    {"undrain", VERBS_MACHINES, "MACHINE...", "Place units on machines again after a drain", NULL, 1, ANY,
     "No machines given", OPTION_FULL, false, verb_undrain},
    {"unload", VERBS_UNITS, "UNIT|PATTERN...", "Stop units and take them off their machines", NULL, 1, ANY,
     "No units given", WAIT | OPTION_LABEL, false, verb_unload},
    {"verify", VERBS_UNITS, "FILE...", "Check unit files, without asking the cluster",
     "Says what submit would refuse: names, grammar, the rules of [X-Fleet].", 1, ANY, "No units given", 0,
     true, verb_verify},
    {"version", VERBS_OWN, "", "Print the version of fleetctl", NULL, 0, ANY, NULL, 0, true, verb_version},
};

const size_t verb_count = ARRAY_SIZE(verbs);

/* Whether the first fleet had this verb. An abbreviation that was unique there stays valid. But an
 * abbreviation that could mean something else destroys nothing. */
static bool was_in_first_fleet(const char *name)
{
    static const char *const names[] = {
        "cat",        "fd-forward", "help",    "journal", "list-machines", "list-unit-files",
        "list-units", "load",       "restart", "ssh",     "start",         "status",
        "stop",       "submit",     "unload",  "verify",  "version"};

    return STR_INDEX(names, name) >= 0;
}

/* Whether the verb came after version 2.1.0. It does not make an older abbreviation ambiguous either. */
static bool came_later(const char *name)
{
    static const char *const names[] = {
        "apply",       "diff",  "history",   "kill",   "list-rollouts", "list-runs",  "list-services",
        "list-timers", "pause", "rebalance", "reload", "reset-failed",  "resolve",    "resume",
        "rollback",    "run",   "scale",     "show",   "top",           "try-restart"};

    return STR_INDEX(names, name) >= 0;
}

/* Commands of systemctl, journalctl, docker, kubectl and others, and what fleetctl has instead. */
static const struct {
    const char *word, *answer;
} habits[] = {
    {"create", "is \"fleetctl start FILE\""},
    {"daemon-reload", "is not needed: fleetd has systemd read what has changed"},
    {"delete", "is \"fleetctl destroy UNIT\""},
    {"disable", "is not needed: what \"fleetctl stop\" has stopped is not started by a reboot"},
    {"edit", "is done in the local file; then \"fleetctl apply FILE\""},
    {"enable", "is not needed: what \"fleetctl start\" has started is started again after a reboot"},
    {"exec", "is \"fleetctl ssh UNIT COMMAND\""},
    {"hosts", "is \"fleetctl list-machines\""},
    {"is-enabled",
     "is \"fleetctl list-unit-files UNIT\": a unit whose DSTATE is launched is started after a reboot"},
    {"is-system-running", "is \"fleetctl status\""},
    {"list-jobs", "is \"fleetctl list-runs\""},
    {"list-sockets", "is \"fleetctl list-units '*.socket'\""},
    {"log", "is \"fleetctl journal UNIT\""},
    {"logs", "is \"fleetctl journal UNIT\""},
    {"machines", "is \"fleetctl list-machines\""},
    {"mask", "is \"fleetctl unload UNIT\""},
    {"members", "is \"fleetctl list-members\""},
    {"nodes", "is \"fleetctl list-machines\""},
    {"ps", "is \"fleetctl list-units\""},
    {"reenable", "is not needed: what \"fleetctl start\" has started is started again after a reboot"},
    {"reload-or-restart", "is \"fleetctl reload UNIT || fleetctl restart UNIT\""},
    {"revert", "is \"fleetctl rollback UNIT\""},
    {"rm", "is \"fleetctl destroy UNIT\""},
    {"rollout", "is \"fleetctl list-rollouts\", \"pause\", \"resume\" or \"rollback\""},
    {"units", "is \"fleetctl list-units\""},
    {"unmask", "is \"fleetctl start UNIT\""},
};

/* Returns the verb that the misspelled 'word' may mean, or NULL. */
static const char *nearest(const char *word)
{
    const char *best = NULL;
    unsigned least = UINT_MAX;

    for (size_t i = 0; i < verb_count; i++)
        if (str_is_nearer(word, verbs[i].name, &least))
            best = verbs[i].name;
    return best;
}

static int refuse_word(const char *word, struct err *err)
{
    const char *meant;

    for (size_t i = 0; i < ARRAY_SIZE(habits); i++)
        if (streq(habits[i].word, word))
            return err_set(err, -ENOENT, "\"%s\" %s", word, habits[i].answer);
    meant = nearest(word);
    if (meant != NULL)
        return err_set(err, -ENOENT, "unknown command \"%s\" for \"fleetctl\" (did you mean %s?)", word,
                       meant);
    return err_set(err, -ENOENT, "unknown command \"%s\" for \"fleetctl\" (fleetctl help lists them)", word);
}

const struct verb *verb_find(const char *word, struct err *err)
{
    const struct verb *found = NULL, *old = NULL, *first = NULL;
    _cleanup_(strbuf_done) struct strbuf candidates = {0};
    size_t count = 0, old_count = 0, first_count = 0;

    for (size_t i = 0; i < verb_count; i++) {
        if (streq(verbs[i].name, word))
            return &verbs[i];
        if (!str_has_prefix(verbs[i].name, word))
            continue;
        found = &verbs[i];
        if (was_in_first_fleet(found->name)) {
            first = found;
            first_count++;
        }
        if (!came_later(found->name)) {
            old = found;
            old_count++;
        }
        strbuf_addf(&candidates, "%s%s", count++ > 0 ? ", " : "", verbs[i].name);
    }
    if (count == 1)
        return found;
    if (first_count == 1)
        return first;
    if (old_count == 1)
        return old;
    if (count == 0)
        refuse_word(word, err);
    else
        err_set(err, -ENOENT, "unknown command \"%s\" for \"fleetctl\" (did you mean one of %s?)", word,
                candidates.text);
    return NULL;
}
