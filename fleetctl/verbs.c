/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/verbs.h"

#include <errno.h>
#include <limits.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/str.h"
#include "fleetctl/abbreviation.h"

#define ANY SIZE_MAX

/* Sets of options that several verbs share. */
#define LIST   "full no-legend fields output "
#define WAIT   "no-block block-attempts deadline full "
#define CREATE "replace sign full "
#define APPLY  OPTIONS_APPLY " as "

#define CREATE_DETAIL                                                                                 \
    "A unit that is not stored yet is read from the file of that name, or created from its template " \
    "(stored or local). Either all units of a command are stored, or none."

#define CHECK_DETAIL                                                                                         \
    "Prints the state of each unit. Exit status: 0 if at least one unit is in that state, 3 (is-active) or " \
    "1 (is-failed) if none is, 4 if none of the units exists, 5 if a state is unknown."

const struct verb verbs[] = {
    {"add", VERBS_APPLICATIONS, "[NAME [DIR]]", "Set up an add-on, such as publish or backup",
     "An add-on is a directory of units that fleet maintains. DIR, by default NAME/, gets only your "
     "settings. "
     "\"apply DIR\" lays it over the shipped files, so an upgrade of fleetctl brings their repairs. Without "
     "--now, it needs no cluster. Without NAME, it lists the add-ons. Fields: " VERB_FIELDS ".",
     0, 2, NULL, "now setenv:add fields no-legend full output", .run = verb_add, .offline = true,
     .listing = &addons_listing,
     .examples = {"add publish", "add --now backup -E RESTIC_REPOSITORY=sftp:vault:/srv/restic"}},
    {"apply", VERBS_APPLICATIONS, "FILE|DIR...", "Create or update units from files (rolling update)",
     "A FILE that ends in .yaml or .yml is a Compose file. Builds images on this computer. Starts new units. "
     "Updates changed units as their "
     "Update* options specify (fleet.unit(5)), and waits "
     "until they are healthy. Does not restart unchanged units, or start units that were stopped with "
     "\"stop\". Exits with 1 if an update fails or pauses, and with 5 if it only waits for unreachable "
     "machines.",
     1, ANY, "No files given", APPLY "install dry-run message no-block deadline full output",
     .run = verb_apply, .examples = {"apply shop/", "apply --dry-run compose.yaml"}},
    {"backup", VERBS_CLUSTER, "FILE|-", "Save units and settings, but no volume, to a file",
     "For volumes and state directories, use \"fleetctl add backup\". "
     "FILE gets all acknowledged changes: units, their desired states and placements, machines and "
     "settings. It has no keys or tokens of the cluster, but it has any secrets in unit files. The values of "
     "credentials need --with-credentials. \"fleetd --restore FILE\" creates a new cluster from it. - is "
     "standard output.",
     1, 1, "One file must be provided", "verify with-credentials", .run = verb_backup,
     .examples = {"backup cluster.backup"}},
    {"cat", VERBS_UNITS, "UNIT|PATTERN...", "Show stored unit files", NULL, 1, ANY,
     "One unit file must be provided", "label revision generated", .run = verb_cat},
    {"check-host", VERBS_MACHINES, "[MEMBER]", "Check whether this host is fit for a cluster",
     "Checks systemd, Podman, the clock, the disk, the firewall, names and more, and gives a remedy for each "
     "finding. "
     "Changes nothing. Needs root to read the firewall. With the address of a member, also tries to connect "
     "to it. "
     "Exits with 1 if a check is unfit.",
     0, 1, NULL, "output", .run = verb_check_host},
    {"clean", VERBS_DATA, "UNIT...", "Delete old copies, or the data of stopped units",
     "--what=moved deletes only the old copies that a move, a failover, a restore or a mirror has left, and "
     "restore points. --what=failed deletes only the data of failed releases. Both also take an application, "
     "which may be running. --what=state deletes the data of a stopped or destroyed unit, and its mirror's "
     "copy. The unit is then "
     "no longer bound to its machine. It needs --force if another application needs the data.",
     1, ANY, "No units given", "what force:clean dry-run full", .run = verb_clean,
     .examples = {"clean --what=moved --dry-run db", "clean --what=moved db"}},
    {"client-cert", VERBS_CLUSTER, "NAME", "Create a client certificate for the remote API",
     "Generates a private key, has the cluster's certificate authority (CA) sign it, and writes the key, the "
     "certificate and the CA certificates to one file that only its owner can read. On the client, pass the "
     "file with --cert-file or save it as ~/.config/fleet/client.pem. The cluster keeps no copy of the key.",
     1, 1, "One name must be provided", "role file ttl", .run = verb_client_cert},
    {"confirm-lost", VERBS_MACHINES, "MACHINE...", "Mark machines as lost and reschedule their units",
     "If several machines, and more than a third of all, become unreachable together, fleet does not "
     "reschedule their units until enough of them return. It also does not reschedule a unit with "
     "OnDisconnect=stop while a lost machine may run an older revision of it. This command reschedules the "
     "units of the named machines now. Make sure that these machines are powered off.",
     1, ANY, "No machines given", "full", .run = verb_confirm_lost},
    {"convert", VERBS_APPLICATIONS, "COMPOSE-FILE DIR", "Convert a Compose file to unit files",
     "Writes Quadlet files to DIR, and prints the commands that start them. Needs no cluster, and overwrites "
     "nothing. Passwords become credentials, and routes in labels become Publish=. On the old host, the "
     "commands also bring the data. Names each key that has no equivalent, and exits with 1 if the "
     "application cannot work without it.",
     2, 2, "A Compose file and a directory must be provided", "publish", .run = verb_convert, .offline = true,
     .examples = {"convert compose.yaml shop"}},
    {"cordon", VERBS_MACHINES, "MACHINE...", "Stop placing new units on machines", NULL, 1, ANY,
     "No machines given", "full", .run = verb_cordon},
    {"dashboard", VERBS_CLUSTER, "", "Serve a live web page of the cluster",
     "Listens on 127.0.0.1, and prints a link that works once. The page uses your own access to the cluster: "
     "the socket, a certificate or --tunnel. It only reads, unless --allow-changes is given.",
     0, 0, NULL, "listen origin allow-changes ttl", .run = verb_dashboard},
    {"demote", VERBS_MACHINES, "MACHINE...", "Make machines Raft non-voters",
     "Other machines become voters first, and one of them takes over the leadership if necessary. The "
     "command is refused if too few voters would remain.",
     1, ANY, "No machines given", "automatic no-block deadline full", .run = verb_demote},
    {"destroy", VERBS_APPLICATIONS, "UNIT|PATTERN...", "Stop units and remove them from the cluster",
     "Without --purge, deletes no data. For an application, such as shop/, names the data and credentials "
     "that remain. --purge deletes those that only this application has; it lists them first, and asks if a "
     "person gives the command. If another running application needs the data, --purge needs --force.",
     1, ANY, "No units given", WAIT "label purge force:destroy dry-run", .run = verb_destroy,
     .use = APPLICATION_DESTROY, .examples = {"destroy web@", "destroy --purge --dry-run staging/"}},
    {"diff", VERBS_UPDATES, "FILE|DIR...", "Compare local unit files with the stored ones",
     "Changes nothing. Also prints the warnings of \"apply\" with the same options, and the units that it "
     "would restart. Exit status: 0 if there are no differences, 1 if there are, 2 on error. With "
     "--revision=N or --revision=N..M, the arguments are units: compares revision N with the newest one, or "
     "with M.",
     1, ANY, "No files given", APPLY "message:unlisted revision", .run = verb_diff,
     .examples = {"diff shop/"}},
    {"drain", VERBS_MACHINES, "MACHINE...", "Cordon machines and move their units away",
     "Each unit starts on its new machine before it stops on the old one. Units with Global=yes stay. A unit "
     "that fits on no other machine also stays, and is listed with the reason. A running service with "
     "Type=oneshot may finish until the --deadline (default 1h). \"undrain\" returns the machine to service.",
     1, ANY, "No machines given", "with-state dry-run no-block deadline full", .run = verb_drain,
     .examples = {"drain --with-state node2"}},
    {"events", VERBS_CLUSTER, "[UNIT|PATTERN...]", "Show the event log of the cluster",
     "Lists events of units, rollouts, machines, settings and problems, oldest first, with the user who "
     "caused them. Shows all events by default, or the last 10 with --follow. Exits with 1 if events after "
     "the cursor are no longer kept; --follow warns and continues.",
     0, ANY, NULL,
     "lines follow output:journal since until priority grep:unlisted pager-end catalog unit:journal machine "
     "label kind user after-cursor cursor-file exec",
     .run = verb_events, .examples = {"events --since=-1h shop/"}},
    {"exec", VERBS_APPLICATIONS, "UNIT [COMMAND...]", "Run a command or a shell in a running unit",
     "Runs in the unit's container, or with a service's user, environment and sandbox. A template stands for "
     "one active replica. Exits with the command's status; 125 means that fleetctl itself failed. The "
     "command "
     "is killed if the connection ends.",
     1, ANY, "No unit given", "tty interactive env machine user:exec", .run = verb_exec,
     .examples = {"exec -t db", "exec db psql -U postgres -l"}},
    {"explain", VERBS_APPLICATIONS, "UNIT|PATTERN...", "Show why units are or are not on each machine", NULL,
     1, ANY, "One unit must be provided", "full output label", .run = verb_explain,
     .examples = {"explain web@1"}},
    {"fd-forward", VERBS_OWN, "SOCKET", "Connect stdin and stdout to a Unix socket",
     "The remote end of --tunnel: ssh runs this command on the tunnel host.", 1, 1,
     "Provide a single argument", "", .run = verb_fd_forward, .offline = true},
    /* Help is made from this table, so main.c runs it. */
    {"help", VERBS_OWN, "[COMMAND]", "Show help", NULL, 0, 1, NULL, "", .offline = true},
    {"history", VERBS_UPDATES, "UNIT|PATTERN...", "Show the revisions and events of units",
     "Lists the latest revisions of each unit file: author, commit, time, message and the result of the "
     "rollout. "
     "Then lists events such as starts, stops and moves. Fields of the revisions: {fields}.",
     1, ANY, "No unit given", LIST "label", .run = verb_history, .listing = &revisions_listing,
     .examples = {"history web@"}},
    {"import", VERBS_DATA, "DIR [VOLUME=SOURCE...]", "Copy local data into the volumes of new containers",
     "Comes before the first apply of DIR. VOLUME is what Volume= names: a .volume file, a volume or a path. "
     "SOURCE is a directory of this computer, which nothing may change meanwhile. The machine that gets the "
     "data "
     "becomes the home of its units. Overwrites nothing.",
     1, ANY, "A directory of units must be provided", "prepare apply", .run = verb_import},
    {"init", VERBS_CLUSTER, "", "Create a cluster with this host as first machine",
     "Run it on a host that is not in a cluster. The cluster creates its own certificate authority, whose "
     "certificates secure all traffic between machines.",
     0, 0, NULL, "voters full", .run = verb_init},
    {"is-active", VERBS_UNITS, "UNIT|PATTERN...", "Check whether units are active", CHECK_DETAIL, 1, ANY,
     "No units given", "quiet label", .run = verb_is_active},
    {"is-failed", VERBS_UNITS, "UNIT|PATTERN...", "Check whether units have failed", CHECK_DETAIL, 1, ANY,
     "No units given", "quiet label", .run = verb_is_failed},
    {"is-system-running", VERBS_CLUSTER, "", "Check whether the cluster is fully operational",
     "Prints \"running\" and exits with 0 if the cluster has no errors; warnings do not count. Otherwise "
     "prints \"degraded\" or \"unknown\", and exits with 1. \"fleetctl status\" lists the errors and "
     "warnings.",
     0, 0, NULL, "quiet wait:cluster deadline", .run = verb_is_system_running},
    {"join", VERBS_CLUSTER, "HOST[:PORT]...", "Add this host to a cluster",
     "Run it on a host that is not in a cluster. The token's secret is sent only to a machine that proves "
     "that it belongs to the token's cluster. Waits until the host has joined, or until the --deadline "
     "(default 30s).",
     1, ANY, "No machine address given", "token-file deadline full", .run = verb_join,
     .examples = {"join node1 --token-file=token"}},
    {"join-token", VERBS_CLUSTER, "", "Create, list or revoke join tokens",
     "Prints only the new token. The token is a secret: store it in a file that only root can read. Fields "
     "of --list: {fields}.",
     0, 0, NULL, LIST "uses list revoke ttl", .run = verb_join_token, .listing = &join_tokens_listing},
    {"journal", VERBS_UNITS, "UNIT|PATTERN...", "Show the journal entries of units",
     "Merges the entries from all machines that have the units, sorted by time. Shows the last 10 entries by "
     "default, or with --since or --until all entries of that period.",
     0, ANY, NULL,
     "lines follow output:journal since until priority grep pager-end catalog unit:journal run machine label "
     "all:journal sudo ssh-port:unlisted",
     .run = verb_journal, .examples = {"journal -f shop/", "journal --since=-1h -p err db"}},
    {"kill", VERBS_UNITS, "UNIT|PATTERN...", "Send a signal to the processes of units",
     "Acts on every machine that has the units. Their desired state does not change, so Restart= still "
     "applies.",
     1, ANY, "No units given", "signal kill-whom full label", .run = verb_kill, .use = APPLICATION_STOP},
    {"leave", VERBS_CLUSTER, "", "Remove this host from its cluster",
     "Drains the machine, removes it from the cluster, and waits until it has deleted its membership data. "
     "It needs a new token to join again.",
     0, 0, NULL, "force:leave deadline full", .run = verb_leave},
    {"list-applications", VERBS_APPLICATIONS, "", "List applications and their state",
     "An application is the set of units that were applied from one directory, and has the directory's name. "
     "In place of a PATTERN, commands take that name with a slash: \"fleetctl status shop/\". Fields: "
     "{fields}.",
     0, 0, NULL, LIST, .run = verb_list_applications, .listing = &applications_listing},
    {"list-backups", VERBS_DATA, "[UNIT|PATTERN...]", "List the snapshots of the add-on backup",
     "Shows the snapshots of each unit, the newest one last. \"restore --snapshot\" takes their IDs. Fields: "
     "{fields}.",
     0, ANY, NULL, LIST, .run = verb_list_backups, .listing = &backups_listing,
     .examples = {"list-backups shop/"}},
    {"list-client-certs", VERBS_CLUSTER, "", "List client certificates for the remote API",
     "Fields: {fields}.", 0, 0, NULL, LIST, .listing = &client_certs_listing},
    {"list-credentials", VERBS_CREDENTIALS, "[NAME|PATTERN...]",
     "List credentials and the units that use them", "No command shows a value. Fields: {fields}.", 0, ANY,
     NULL, LIST, .listing = &credentials_listing},
    {"list-data", VERBS_DATA, "[UNIT|PATTERN...]", "List the data of sticky units",
     "Names each unit's home, and its state directories, volumes and mounted directories. Fields: {fields}.",
     0, ANY, NULL, LIST "all:list-data", .run = verb_list_data, .listing = &data_listing,
     .use = APPLICATION_READ_WHOLE},
    {"list-machines", VERBS_MACHINES, "", "List the machines of the cluster", "Fields: {fields}.", 0, ANY,
     NULL, LIST, .run = verb_list_machines, .listing = &machines_listing,
     .examples = {"list-machines --fields=hostname,state"}},
    {"list-members", VERBS_MACHINES, "", "List Raft voters, non-voters and the leader",
     "Fields: {fields}. Pending membership changes and their reasons are printed on stderr.", 0, 0, NULL,
     LIST, .run = verb_list_members, .listing = &members_listing},
    {"list-mirrors", VERBS_DATA, "[UNIT|PATTERN...]", "List the mirrors of sticky units",
     "Shows the age of each copy, and what the loss of each unit's home would cost. Units without "
     "MirrorIntervalSec= are listed, too. Fields: {fields}.",
     0, ANY, NULL, LIST, .listing = &mirrors_listing},
    {"list-notices", VERBS_APPLICATIONS, "[UNIT|PATTERN...]", "List what programs have said about units",
     "\"notify\" sends notices. Fields: {fields}.", 0, ANY, NULL, LIST, .listing = &notices_listing},
    {"list-reboots", VERBS_MACHINES, "", "List the queue of rolling reboots",
     "The reason says why a reboot waits or has failed. Fields: {fields}.", 0, 0, NULL, LIST,
     .run = verb_list_reboots, .listing = &reboots_listing},
    {"list-releases", VERBS_UPDATES, "[APP/]", "List the releases of applications",
     "A release is what one \"apply\", \"release\" or \"rollback\" has changed in an application. The newest "
     "one "
     "comes first. The cluster has authenticated the user; the login name and the commit are what the client "
     "has "
     "stated. Fields: {fields}.",
     0, 1, NULL, LIST, .run = verb_list_releases, .listing = &releases_listing,
     .examples = {"list-releases shop/"}},
    {"list-rollouts", VERBS_UPDATES, "[UNIT|PATTERN...]", "List rolling updates and their progress",
     "Fields: {fields}.", 0, ANY, NULL, LIST "label", .listing = &rollouts_listing},
    {"list-runs", VERBS_JOBS, "[UNIT|PATTERN...]", "List job runs and queued jobs",
     "Includes the runs of services that timers start. Fields: {fields}.", 0, ANY, NULL, LIST "label",
     .run = verb_list_runs, .listing = &runs_listing},
    {"list-services", VERBS_SERVICES, "[SERVICE|PATTERN...]", "List announced services and their addresses",
     "Lists the services that units declare with Announce=, and the addresses of the machines where they are "
     "active. Fields: {fields}.",
     0, ANY, NULL, LIST "label", .run = verb_list_services, .listing = &services_listing},
    {"list-settings", VERBS_CLUSTER, "", "List cluster settings", "Fields: {fields}.", 0, 0, NULL, LIST,
     .listing = &settings_listing},
    {"list-timers", VERBS_JOBS, "[UNIT|PATTERN...]", "List timers and when they elapse next",
     "An argument matches the name of a timer or of the unit that it starts. Fields: {fields}.", 0, ANY, NULL,
     LIST "label", .run = verb_list_timers, .listing = &timers_listing},
    {"list-unit-files", VERBS_UNITS, "[UNIT|PATTERN...]", "List stored units and their placement",
     "Fields: {fields}.", 0, ANY, NULL, LIST "state failed all label", .run = verb_list_unit_files,
     .listing = &unit_files_listing},
    {"list-units", VERBS_UNITS, "[UNIT|PATTERN...]", "List units and their state on each machine",
     "Fields: {fields}.", 0, ANY, NULL, LIST "state failed all label", .run = verb_list_units,
     .listing = &units_listing, .examples = {"list-units shop/", "list-units --failed"}},
    {"load", VERBS_APPLICATIONS, "UNIT|PATTERN...", "Place units on machines without starting them",
     CREATE_DETAIL, 1, ANY, "No units given", CREATE WAIT "label", .run = verb_load,
     .use = APPLICATION_CHANGE},
    {"move", VERBS_DATA, "UNIT [MACHINE]", "Move a unit with local state to another machine",
     "A unit with local state (Sticky=, StateDirectory=) runs only on the machine that has its data. This "
     "command copies its state directories and volumes to MACHINE, or to a machine that fits, while the "
     "unit runs. Then it stops the unit, copies the rest, and starts it there. Both hosts need rsync. "
     "A unit with a mirror moves there by default. If its home is lost, --mirror starts it on the mirror's "
     "copy. A unit that fails on its new home returns to the previous one. "
     "With --copied or --empty, it copies nothing. Ctrl-C stops only the waiting.",
     1, 2, "One unit must be provided",
     "empty copied mirror kept force:move allow-setuid cancel:move dry-run no-block deadline full",
     .run = verb_move, .examples = {"move db node3", "move --mirror --dry-run db"}},
    {"notify", VERBS_APPLICATIONS, "TOPIC [TEXT]", "Record a notice about a unit",
     "Replaces the unit's notice with this topic. \"status\", \"list-applications\" and the dashboard show "
     "its text, or else its age. A warning, an error and an overdue notice are problems. A process of a unit "
     "with MayNotify= needs no role, and no --unit for its own unit.",
     1, 2, "A topic must be provided", "unit:notice severity ttl:notice as:notice clear", .run = verb_notify},
    {"pause", VERBS_UPDATES, "UNIT|PATTERN...", "Pause rolling updates",
     "Instances that are already updated keep the new revision. \"resume\" continues the update.", 1, ANY,
     "No units given", "message label", .run = verb_pause, .use = APPLICATION_CHANGE},
    {"plan", VERBS_MACHINES, "[FILE|DIR...]", "Simulate a machine loss, a drain or an apply",
     "Changes nothing. Lists the units that would move, be down meanwhile, or have no machine. Exits with 1 "
     "if a unit would have no machine, or if the cluster would lose its quorum.",
     0, ANY, NULL, APPLY "lose lose-any drain output no-legend full", .run = verb_plan,
     .examples = {"plan --lose=node2", "plan --lose-any=zone"}},
    {"port-forward", VERBS_SERVICES, "SERVICE [LOCAL:]PORT", "Forward a local port to a service",
     "Listens on loopback until it is interrupted. PORT is a TCP port of Announce=, or any with "
     "AllPorts=yes. LOCAL is PORT by "
     "default; 0 "
     "chooses a free port. Each connection goes to an instance that is active at that time.",
     2, 2, "A service and a port are needed", "machine", .run = verb_port_forward,
     .examples = {"port-forward db 15432:5432"}},
    {"promote", VERBS_MACHINES, "MACHINE...", "Make machines Raft voters",
     "Voters store the cluster's data, and commit changes by majority. The machines are preferred as voters "
     "while they are reachable. The setting \"voters\" still determines the number of voters.",
     1, ANY, "No machines given", "automatic no-block deadline full", .run = verb_promote},
    {"rebalance", VERBS_MACHINES, "", "Move units to less loaded machines",
     "Evens out the load, for example after a machine was down. Units move one at a time, as with \"drain\": "
     "each starts on its new machine before it stops on the old one. Ctrl-C stops after the current move.",
     0, 0, NULL, "dry-run max-moves output", .run = verb_rebalance},
    {"reboot", VERBS_MACHINES, "[MACHINE...]", "Reboot machines one at a time (rolling reboot)",
     "Drains a machine, reboots it, waits until its units are healthy, and continues with the next one. "
     "Keeps the cluster's quorum and each service's UpdateParallel=, interrupts no job, and halts at the "
     "first failure. Ctrl-C stops only the waiting; --cancel stops the reboots. Exits with 0 only if all "
     "machines are done.",
     0, ANY, NULL,
     "all:reboot required parallel:reboot until:reboot allow-downtime resume cancel:reboot dry-run no-block "
     "deadline output",
     .run = verb_reboot, .examples = {"reboot --required"}},
    {"release", VERBS_UPDATES, "UNIT|PATTERN...", "Roll out another tag of the containers' images",
     "Needs no files. Resolves the tag once, and updates all named containers that have ReleasedBy= in one "
     "transaction; jobs among them run again. Waits and exits like \"apply\". A later \"apply\" keeps the "
     "release. For an application, write shop/. An operator can also release containers with "
     "AutoUpdate=registry.",
     1, ANY, "No units given", "tag resolved dry-run message label no-block deadline full output",
     .run = verb_release, .use = APPLICATION_CHANGE, .examples = {"release --tag=1.4 shop/"}},
    {"reload", VERBS_UNITS, "UNIT|PATTERN...", "Reload the configuration of units",
     "Runs ExecReload= on every machine that has the units.", 1, ANY, "No units given", "no-block full label",
     .run = verb_reload, .use = APPLICATION_CHANGE},
    {"remove-credential", VERBS_CREDENTIALS, "NAME...", "Remove credentials",
     "The command is refused while a loaded or started unit uses the credential, unless --force is given. "
     "Running units then keep it, but wait for it at their next start.",
     1, ANY, "No credentials given", "force:remove-credential", .run = verb_remove_credential},
    {"remove-machine", VERBS_MACHINES, "MACHINE...", "Remove machines from the cluster permanently",
     "A removed machine stops its units, and needs a new token to join again. Drain a machine that has units "
     "first, or use --force: its units are then stopped before they start elsewhere. A voter cannot be "
     "removed, even with --force, while too few of the other voters are reachable.",
     1, ANY, "No machines given", "force:remove-machine full", .run = verb_remove_machine},
    {"reset-failed", VERBS_UNITS, "[UNIT|PATTERN...]", "Reset the failed state of units",
     "Also resets their start rate limit counters. Acts on every machine that has the units, and on all "
     "units if none is named.",
     0, ANY, NULL, "full label", .run = verb_reset_failed, .use = APPLICATION_CHANGE},
    {"resolve", VERBS_SERVICES, "NAME", "Look up the DNS name of a service on this host",
     "Prints the service's addresses and how programs on this host resolve its name, or why they cannot. "
     "\"web\" is short for web.fleet.internal.",
     1, 1, "No name given", "output", .run = verb_resolve, .offline = true},
    {"restart", VERBS_UNITS, "UNIT|PATTERN...", "Restart units on all their machines",
     "Starts a unit that is loaded, finished or failed. A unit with Update* options (fleet.unit(5)) gets a "
     "rolling restart, unless --all-at-once is given.",
     1, ANY, "No units given", WAIT "ssh-port:unlisted all-at-once label", .run = verb_restart,
     .use = APPLICATION_STOP, .examples = {"restart web@"}},
    {"restore", VERBS_DATA, "[UNIT|APP/...]", "Restore data or a database from the add-on backup",
     "First says which data goes back to which time, whom that concerns, and what it leaves out. Keeps the "
     "data that it replaces, and prints the command that returns to it. Goes on after Ctrl-C. For the "
     "cluster's own data, use \"fleetd --restore FILE\".",
     0, ANY, NULL, OPTIONS_RESTORE, .run = verb_restore,
     .examples = {"restore --dry-run --replace shop/", "restore --database=shop --into=shop_old"}},
    {"resume", VERBS_UPDATES, "UNIT|PATTERN...", "Resume paused rolling updates",
     "Failed instances are retried.", 1, ANY, "No units given", "message label no-block deadline full",
     .run = verb_resume, .use = APPLICATION_STOP},
    {"revoke-client-cert", VERBS_CLUSTER, "NAME|SERIAL...", "Revoke client certificates",
     "A NAME revokes all certificates with that name.", 1, ANY, "No certificates given", "",
     .run = verb_revoke_client_cert},
    {"rollback", VERBS_UPDATES, "APP/|UNIT|PATTERN...", "Undo a release, or roll units back",
     "For an application, such as shop/, undoes its newest release, and changes no other unit. A second "
     "rollback goes "
     "further back. Jobs do not run again, and data stays as it is, unless --with-state returns to a restore "
     "point (RollbackWithState=). \"list-releases\" lists the releases. "
     "Any other "
     "unit gets its last healthy revision, or the one given with --to; \"history\" lists the revisions. Each "
     "unit changes by a rolling update that follows its Update* options.",
     1, ANY, "No units given",
     "release to with-state:rollback dry-run force:rollback message label no-block deadline full output",
     .run = verb_rollback, .use = APPLICATION_STOP, .examples = {"rollback shop/", "rollback --to=3 web@"}},
    {"rotate-authority", VERBS_CLUSTER, "", "Replace the cluster's certificate authority",
     "All machines first trust the new certificate authority (CA), then get certificates from it, and then "
     "stop trusting the old CA. Members stay connected. Connections with a certificate that was forged with "
     "the old CA's key are closed. The rotation waits for unreachable machines; with --force it continues "
     "without them, and they need a new token to join again.",
     0, 0, NULL, "status cancel force:rotate-authority no-block deadline full output",
     .run = verb_rotate_authority},
    {"run", VERBS_JOBS, "COMMAND [ARGUMENT...]", "Run a command on a machine of the cluster",
     "Like systemd-run(1), but the cluster chooses the machine. With --wait, prints the command's output and "
     "exits with its status; 125 means that fleetctl itself failed. Without a command, --wait --unit=NAME "
     "waits for a command that was started earlier. --like=CONTAINER runs it in a new container, as "
     "\"docker compose run\" does. Use --pipe for binary or secret data. Arguments, "
     "variables and, without --pipe, standard input are public: all users of the machine and all viewers can "
     "read them.",
     0, ANY, NULL,
     "wait pipe like entrypoint tty interactive force:run all:run unit:run property:run setenv description "
     "uid gid nice slice working-directory "
     "same-dir times parallel keep collect quiet no-block deadline machine full",
     .run = verb_run_command,
     .examples = {"run --like=shop-web manage migrate", "run -t --like=shop-web --entrypoint= sh"}},
    {"scale", VERBS_UPDATES, "NAME@=NUMBER...", "Set the number of replicas of templates",
     "The cluster keeps NUMBER instances of the template: NAME@1, NAME@2 and so on. The number applies until "
     "the Replicas= line of the unit file changes. A pattern in place of NAME@ matches templates that have "
     "replicas. Before running replicas are removed, the remaining ones must be active: those that are down "
     "are started first. --force skips that.",
     1, ANY, "No units given", WAIT "force:scale", .run = verb_scale, .examples = {"scale web@=5"}},
    {"set", VERBS_CLUSTER, "NAME=VALUE...", "Change cluster settings",
     "\"list-settings\" shows all settings. NAME= restores the default. Either all given settings change, or "
     "none.",
     1, ANY, "No settings given", "new:set", .run = verb_set,
     .examples = {"set service_network=10.96.0.0/16"}},
    {"set-credential", VERBS_CREDENTIALS, "NAME", "Store a password or key for units",
     "Reads the value from standard input or --file, and stores its bytes unchanged. On a terminal it reads "
     "one line without showing it. Units get it with LoadCredential=NAME or ImportCredential=. A new value "
     "restarts them in a rolling update; exits with 1 if they do not become healthy. 'PREFIX*' with "
     "--only-on takes no value, and limits all present and future names with that prefix.",
     1, ANY, "One name must be provided",
     "file:credential compose only-on readmit new no-restart dry-run force:set-credential message no-block "
     "deadline full",
     .run = verb_set_credential, .examples = {"set-credential db-password --file=password.txt"}},
    {"setup", VERBS_CLUSTER, "[[USER@]HOST...]", "Install or upgrade a cluster over ssh",
     "Makes the hosts members of one cluster, with the version of this fleetctl's tarball, and remembers "
     "them for later "
     "commands. Without hosts, it takes the remembered ones. It shows its plan first, and asks on a "
     "terminal. USER is root, "
     "or may use sudo. Repeat an interrupted run.",
     0, ANY, NULL, "dry-run package network replace:setup replace-machine", .offline = true,
     .run = verb_setup,
     .examples = {"setup root@node1 root@node2 root@node3", "setup --replace=node2 root@node4"}},
    {"show", VERBS_UNITS, "UNIT|PATTERN...", "Show the systemd properties of units",
     "The output is meant for scripts. A unit on several machines has one block for each machine.", 1, ANY,
     "No units given", "property value label", .run = verb_show},
    {"ssh", VERBS_MACHINES, "[MACHINE|UNIT] [COMMAND...]", "Open a shell or run a command on a machine",
     "MACHINE is a host name or a prefix of a machine ID. UNIT selects the machine that has the unit. Put -- "
     "before a command that has options: fleetctl ssh web@1 -- ls -l",
     0, ANY, NULL, "machine unit forward-agent ssh-port", .run = verb_ssh},
    {"start", VERBS_UNITS, "UNIT|PATTERN...", "Place units on machines and start them", CREATE_DETAIL, 1, ANY,
     "No units given", CREATE WAIT "label", .run = verb_start, .use = APPLICATION_CHANGE,
     .examples = {"start hello.service", "start web@1 web@2"}},
    {"status", VERBS_UNITS, "[UNIT|PATTERN...]", "Show the status of an application, units or the cluster",
     "Like \"systemctl status -l\", for every machine that has the units, with 10 journal entries by "
     "default. Exits with 3 if a unit is not active on all its machines. APP/ shows an application on one "
     "screen: whether its URLs serve, its release, whether it survives the loss of a host, its data, "
     "services and problems; --full adds each unit. Without a unit, shows the status of "
     "the cluster and its problems.",
     0, ANY, NULL, "full output lines ssh-port:unlisted label", .run = verb_status,
     .examples = {"status shop/", "status web@1"}},
    {"stop", VERBS_UNITS, "UNIT|PATTERN...", "Stop units and keep them on their machines", NULL, 1, ANY,
     "No units given", WAIT "label", .run = verb_stop, .use = APPLICATION_STOP, .examples = {"stop shop/"}},
    {"submit", VERBS_APPLICATIONS, "UNIT...", "Store unit files without placing the units", CREATE_DETAIL, 1,
     ANY, "No units given", CREATE, .run = verb_submit, .examples = {"submit web@.service"}},
    {"top", VERBS_MACHINES, "[UNIT|PATTERN...]", "Show the resource usage of machines and units",
     "Shows reservations and usage, and refreshes them on a terminal. The keys are those of top(1): P, M, T "
     "and N sort by CPU, memory, time or name, R reverses the order, q quits. Without a terminal, prints one "
     "table, like --once.",
     0, ANY, NULL, "once iterations delay output no-legend label", .run = verb_top},
    {"transfer-leadership", VERBS_MACHINES, "[MACHINE]", "Make another Raft voter the leader",
     "Transfers the leadership to MACHINE, or to any reachable voter, and prints the new leader.", 0, 1, NULL,
     "no-block deadline full", .run = verb_transfer_leadership},
    {"try-restart", VERBS_UNITS, "UNIT|PATTERN...", "Restart units where they are active",
     "Acts on every machine that has the units. Inactive units are not started.", 1, ANY, "No units given",
     "no-block full label", .run = verb_try_restart, .use = APPLICATION_STOP},
    {"uncordon", VERBS_MACHINES, "MACHINE...", "Allow new units on cordoned machines", NULL, 1, ANY,
     "No machines given", "full", .run = verb_uncordon},
    {"undrain", VERBS_MACHINES, "MACHINE...", "Allow new units on drained machines (like uncordon)", NULL, 1,
     ANY, "No machines given", "full", .run = verb_uncordon},
    {"unload", VERBS_APPLICATIONS, "UNIT|PATTERN...", "Stop units and remove them from their machines", NULL,
     1, ANY, "No units given", WAIT "label", .run = verb_unload, .use = APPLICATION_STOP},
    {"verify", VERBS_APPLICATIONS, "FILE|DIR...", "Check unit files",
     "Changes nothing. Prints the errors and warnings of \"apply\" with the same options. Exits with 1 if a "
     "file has an error. Needs no cluster; if one responds, also lists the units that \"apply\" would "
     "restart.",
     1, ANY, "No units given", APPLY "message:unlisted fatal-warnings", .run = verb_verify, .offline = true},
    {"version", VERBS_OWN, "", "Show the version of fleetctl", NULL, 0, ANY, NULL, "", .run = verb_version,
     .offline = true},
};

const size_t verb_count = ARRAY_SIZE(verbs);

/* No abbreviation reboots machines. Only the word "exec" leaves later options to its command (options.c). */
static bool needs_full_name(const char *name)
{
    return streq(name, "reboot") || streq(name, "exec");
}

/* Commands of systemctl, journalctl, docker, kubectl and others, and what fleetctl has instead. */
static const struct {
    const char *word, *answer;
} habits[] = {
    {"create", "is \"fleetctl start FILE\""},
    {"daemon-reload", "is not needed: fleetd reloads systemd when unit files change"},
    {"delete", "is \"fleetctl destroy UNIT\""},
    {"disable", "is not needed: a unit stopped with \"fleetctl stop\" stays stopped after a reboot"},
    {"edit", "is not a command: edit the local file, then run \"fleetctl apply FILE\""},
    {"enable", "is not needed: a unit started with \"fleetctl start\" starts again after a reboot"},
    {"hosts", "is \"fleetctl list-machines\""},
    {"is-enabled",
     "is \"fleetctl list-unit-files UNIT\": a unit whose DSTATE is launched is started after a reboot"},
    {"list-jobs", "is \"fleetctl list-runs\""},
    {"list-sockets", "is \"fleetctl list-units '*.socket'\""},
    {"log", "is \"fleetctl journal UNIT\""},
    {"logs", "is \"fleetctl journal UNIT\""},
    {"machines", "is \"fleetctl list-machines\""},
    {"mask", "is \"fleetctl unload UNIT\""},
    {"members", "is \"fleetctl list-members\""},
    {"nodes", "is \"fleetctl list-machines\""},
    {"ps", "is \"fleetctl list-units\""},
    {"reenable", "is not needed: a unit started with \"fleetctl start\" starts again after a reboot"},
    {"releases", "is \"fleetctl list-releases\""},
    {"reload-or-restart", "is \"fleetctl reload UNIT || fleetctl restart UNIT\""},
    {"revert", "is \"fleetctl rollback APP/\" or \"fleetctl rollback UNIT\""},
    {"rm", "is \"fleetctl destroy UNIT\""},
    {"rollout", "is \"fleetctl list-rollouts\", \"pause\", \"resume\" or \"rollback\""},
    {"undo", "is \"fleetctl rollback APP/\""},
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
    struct abbreviation abbreviation = {.prefix = word};
    _cleanup_(strbuf_done) struct strbuf candidates = {0};
    size_t count = 0;

    for (size_t i = 0; i < verb_count; i++) {
        if (streq(verbs[i].name, word))
            return &verbs[i];
        if (!str_has_prefix(verbs[i].name, word) || needs_full_name(verbs[i].name))
            continue;
        abbreviation_offer(&abbreviation, verbs[i].name, &verbs[i]);
        strbuf_addf(&candidates, "%s%s", count++ > 0 ? ", " : "", verbs[i].name);
    }
    if (abbreviation.meant != NULL)
        return abbreviation.meant;
    if (count == 0)
        refuse_word(word, err);
    else
        err_set(err, -ENOENT, "unknown command \"%s\" for \"fleetctl\" (did you mean one of %s?)", word,
                candidates.text);
    return NULL;
}
