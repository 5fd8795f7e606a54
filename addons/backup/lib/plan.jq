# SPDX-License-Identifier: Apache-2.0
# The plan of a restore. Its input has:
#   options, id, own    the command's options by name, the restore's ID, and this cluster's host in snapshots
#   level               the cluster's feature level
#   named, source       {word, units} for each argument, and the units of --from
#   data, machines, files, states, mirrors, notices, credentials, snapshots, servers    the lists of fleetctl, restic and servers.jq
#   kept, found, present    the responses to kept_queries, search_queries and server_queries

# ---- what the arguments choose ----

# Beside --database, a server in an argument only says where that database is. The argument's other data is restored.
def without_servers($in):
    .units as $units
    | if $in.options.databases == [] or all($in.servers[]; is_named_by($units) | not) then .
      else .units -= [$in.servers[] | .unit, .replaced[]] | select($in.options.into == null and any(.units[]; IN($in.data[].name))) end;

def with_choice:
    . as $in
    | .usable = usable($in)
    | .sourceApplication = (first(.data[] | select(.name | IN($in.source[])).application) // "")
    | .arguments = [.named[] | without_servers($in)]
    | .units = if .named == [] and .options.databases == [] then [.data[].name] else [.arguments[].units[]] end
    | .units as $units
    | .data |= map(.state = (.machineID | machine($in).state))
    | .sticky = [.data[] | select(.name | IN($units[]))]
    | [.data[] | select(.replicated and .state != "lost").name | template] as $surviving
    | .chosen = [.sticky[] | select(($in.options.lost | not) or (.state == "lost" and (.name | template | IN($surviving[]) | not)))];

# The servers whose replicated units are chosen, and are to be restored from dumps.
def dumped_servers:
    . as $in | .servers[] | .replaced as $units | select($in.options.from == null and any($in.chosen[]; .name | IN($units[])))
    | [$in.data[] | select(.name | IN($units[]))] as $members
    | select(if $in.options.undo then all($in.kept[]?; .name | IN($members[].directories[]) | not) else prefers_dumps($in) end)
    | .isWhole = ($units - [$in.chosen[].name] == [])
    | .isLost = all($members[]; .state != "ready")
    | .isRebuilt = (.isLost or ($in.present[.unit] == null and $in.options["allow-empty"] == true));

def searched_servers:
    [.named[].units[]] as $units
    | if .options.databases == [] then [] else .servers | map(select(is_named_by($units))) as $named | if $named == [] then . else $named end end;

def groups_of($in): unique_by(.group.units) | map(group_facts($in)) | with_targets($in);

# ---- what the plan must ask first ----

def kept_queries: with_choice as $in | $in.chosen | groups_of($in)[] | select(.target and directory_names != []) | [.target] + directory_names;

# The other machines are asked for the data that has no record, and is not on its unit's home.
def search_queries:
    with_choice as $in | [$in | dumped_servers.replaced[]] as $dumped
    | [$in.chosen | map(select(.name | IN($dumped[]) | not)) | groups_of($in)[]
       | select($in.options.machine == null and .keeper == null and (with_directories($in; false) | has_data | not))] as $groups
    | $in.machines[] | select(.state == "ready").machine as $id
    | [$groups[] | select(.target != $id) | directory_names[]] | select(. != []) | [$id] + unique;

def server_queries:
    with_choice | . as $in
    | (dumped_servers | select(.isWhole and (.isLost | not))),
      (searched_servers[] | select($in.options.undo or any(source_dumps($in; $in.options.databases[]); . != [])));

# ---- what the restore leaves out ----

def skipped_units:
    (.sticky - .chosen)[]
    | if .state == "lost" then
          "\(.name) is left out, because other instances have its data. For the next step: fleetctl status \(.name)"
      elif .state != "ready" then
          "\(.name) is left out, because \(.hostname) is \(.state), not lost. If that host is off: fleetctl confirm-lost \(.hostname)"
      else empty end;

# The data that the named units use, but that is not theirs.
def needed_data($databases):
    . as $in | [.data[] | select(any(.neededBy[]?; .unit | IN($in.units[] | ., template)) and (.name | IN($in.units[]) | not))] as $needed
    | [.servers[] | select(dumps_of($in; [.unit]) != [] and (is_named_by($in.units) | not))] as $servers
    | ($servers[] | . as $server | used_by($in; $in.units) as $used | [$databases[] | select(.server.unit == $server.unit).name] as $restored
       | (($used - $restored)[] | "Left out: the database \(.) of \($server | address). To restore it: \(command($in)) --database=\(.)"),
         (select($used + $restored == [] and is_named_by([$needed[].name]))
          | "Left out: the databases of \(address). To restore one: \(command($in)) --database=NAME")),
      ($needed | map(select(.name | IN($servers[] | .unit, .replaced[]) | not) | {application, unit: .name} | address) | unique[]
       | "Left out: the data of \(.), which these units need. To restore it for all its clients: \(command($in | del(.options.from))) \(.)");

# The other data of the applications that the restore concerns.
def neighbouring_data($groups; $databases):
    . as $in | [$groups[].members[]] as $members
    | [$members[].application, (select(.options.into == null) | $databases[].server.application),
       (.data[].neededBy[]? | select(.unit | IN($databases[].clients[])).application) | select(. != "")] as $applications
    | [.data[] | select((.application | IN($applications[])) and .directories != [] and (.name | IN($members[].name) | not)).name]
      - [$databases[].server | .unit, .replaced[]]
    | select(. != []) | "Left out: the files of \(join(", ")). To restore them: \(command($in)) \(join(" "))";

def unsaved_paths: .members[] | select(.paths != []) | "Left out: \(.paths | join(", ")) of \(.name), which no backup has.";

def foreign_logins($groups):
    select(.sourceApplication != "" and any(.sourceApplication != $groups[].members[].application; .))
    | "Users and passwords in these files, as those of a database server, become those of \(.options.from). The passwords that fleet gives to the units stay, so they may no longer match.";

def concerned($in; $groups; $databases):
    [$groups[].members[]] as $members
    | [$databases[].clients[], $groups[].launched[], $members[].neededBy[]?.unit] - [$members[].name]
    | map(template) | unique | select(. != []) | "This also concerns: \(join(", "))";

# ---- the plan ----

def argument_errors:
    . as $in | .arguments[]
    | if $in.options.into then "--into restores only a database. Leave out \(.word)."
      elif any(.units[]; IN($in.data[].name)) or (.units != [] and $in.options.databases != []) then empty
      else "\(.word) has no sticky unit with a home. In a new cluster, apply the application first." end;

def server_errors($in; $groups):
    if .isWhole == false then "The units of \(address) have one database server's data, and are restored together: \(command($in)) \(address)"
    elif .unit | IN($groups[].members[].name) then
        "\(.unit) cannot load a dump, because its files are restored with the others. Leave out --database, or name only \(.unit)."
    elif .isRebuilt then empty
    elif $in.present[.unit] == null then
        "\(.unit) cannot list its databases. Start or repair the server first."
        + if .replaced == [] then "" else " To load all dumps into an empty one instead: \(command($in)) --allow-empty \(address)" end
    elif $in.options.machine and $groups == [] then "--machine does not apply to a database."
    else empty end;

def lack_of_work:
    if .options.undo then
        "The restore \(.options.undo) has kept no data of these units "
        + if .options.machine then "there. To search all machines, leave out --machine." else "on any machine that is ready." end
    elif .options.lost then "No such unit has a lost home, and needs a restore."
    else "No snapshot has data of these units. For that of another unit, add --from=UNIT." end;

def plan:
    with_choice | . as $in | [dumped_servers] as $dumped
    | (.chosen | map(select(.name | IN($dumped[] | select(.isRebuilt | not).replaced[]) | not)) | groups_of($in)
       | ([.[] | directory_names[]] | length == 1) as $is_only
       | map(.isRebuilt = any(.members[]; .name | IN($dumped[].replaced[])) | with_directories($in; $is_only))) as $all
    | ($all | map(select(has_work($in)))) as $groups
    | [($dumped[] | all_databases($in)), (searched_servers | named_database($in; $in.options.databases | unique[]))] as $steps
    | ($steps | map(select(.server))) as $databases
    | {$groups, $databases,
       subjects: ([$groups[].members[].name, ($databases[].server | .unit, .replaced[])] | unique),
       lines: [($all[] | select(.target) | describe_group($in)), ($databases[] | describe_database($in)),
               concerned($in; $groups; $databases), foreign_logins($groups), ($steps[].note | values),
               (select(.options.undo == null) | $groups[] | unsaved_paths),
               (select(.options | .lost or .undo | not) | needed_data($databases), neighbouring_data($all; $databases))],
       warnings: [skipped_units],
       errors: [argument_errors,
                ([$dumped[], $databases[].server | .unit, .replaced[]] as $units | .data | map(select(.name | IN($units[]))) | update_error),
                ($dumped[], $databases[].server | server_errors($in; $groups)), ($steps[].error | values),
                ($all[] | group_errors($in)), ($databases[] | database_errors($in)),
                (select($groups + $databases == []) | lack_of_work)][:1]};
