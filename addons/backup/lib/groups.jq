# SPDX-License-Identifier: Apache-2.0
# The steps of a restore's plan for a group: units whose directories are saved together. $in is the input of plan.jq.

def template: sub("@.*\\."; "@.");
def is_within($name): . + "/" | startswith($name + "/");
def names: [.members[].name] | join(", ");
def machine($in): . as $id | first($in.machines[] | select(.machine == $id)) // {state: "lost"};

# The input is an entry of "fleetctl list-unit-files". An unfinished restore may have stopped the unit.
def is_to_run($in):
    (.dstate == "launched" and .result == "") or (.unit | IN($in.notices[]? | select(.topic == "stopped-by-restore").name));

def overlaps($names): any(.[] as $theirs | $names[] as $own | ($own | is_within($theirs)) or ($theirs | is_within($own)); .);

# The input of these three is the "group" of an entry of "fleetctl list-data".
def namesakes($in): . as $group | [$in.data[] | select((.name | IN($group.units[]) | not) and (.directories | overlaps($group.directories)))];

# A restore that has died has no record, so the machines were asked. Only the directories' names say whose data they have.
def finders($in):
    .directories as $names
    | ([$in.found[]? | select(.name | IN($names[])).machine] | unique) - [namesakes($in)[] | .machineID, .restores[]?.machineID];

def sole_finder($in): finders($in) as $ids | select(($ids | length) == 1 and namesakes($in) == []) | $ids[0];

# The input is an entry of "fleetctl list-data". Of the records of one restore, the last one is that of the home.
def group_facts($in):
    .group as $group | .machineID as $home | ($home | machine($in).state) as $state
    | ($in.data | map(select(.name | IN($group.units[])))) as $members
    | {$home, hostname, $state, $members,
       keeper: [($group | sole_finder($in)), ($members[].restores[]? | select((.id | tostring) == $in.options.undo).machineID)][-1],
       active: [$in.states[] | select(.machine == $home and $state != "lost" and (.unit | IN($members[].name)))
                | select(.active | IN("active", "activating", "reloading")).unit],
       launched: [$in.files[] | select((.unit | IN($group.units[])) and (.global | not) and is_to_run($in)).unit],
       mirrored: [$in.mirrors[] | select((.unit | IN($members[].name)) and .hasCopy and (.mirrorID | machine($in).state) == "ready").unit],
       fitting: ([$members[].targets | arrays | select(. != [])] | reduce .[] as $ids (.[0] // []; . - (. - $ids)))};

def directory_names: .members[0].group.directories;

# The other units on a machine that have data with a name of the group's.
def rivals($data; $id):
    . as $group
    | [$data[] | select(.machineID == $id and (.name | IN($group.members[].name) | not))
       | select(.directories | overlaps($group | directory_names)).name];

def named_machine($in):
    $in.options.machine as $name
    | $in.machines | map(select(.state == "ready" and (.hostname == $name or (.machine | startswith($name)))))
    | if length == 1 then .[0].machine else null end;

# An undo first moves the group back to the machine that keeps its earlier data. That move brings the other directories along, and
# keeps the mirror.
def moves_first($in):
    $in.options.machine == null and .state == "ready" and .keeper != .home and (.keeper | machine($in).state) == "ready";

# Without a home to move from, only the user can give up the directories that the restore has not kept.
def is_stranded($in): .keeper and $in.options.machine == null and .state != "ready";

# Gives each group its "target". Groups of lost homes are spread, above all the instances of one template.
def with_targets($in):
    reduce .[] as $group ([];
        . as $earlier | ($in.data + [.[] | .members[] + {machineID: .target}]) as $data
        | (if $in.options.machine then named_machine($in)
           elif $group | is_stranded($in) then null
           elif $group | moves_first($in) then $group.keeper
           elif $group.state == "ready" then $group.home
           else $in.machines | map(select(.machine as $id | $group | any(.fitting[]; . == $id) and rivals($data; $id) == []))
               | min_by(.machine as $id
                        | [any($data[]; .machineID == $id and (.name | template | IN($group.members[].name | template))),
                           ($earlier | map(select(.target == $id)) | length), .units]).machine
           end) as $target
        | . + [$group | . + {$target, targetName: ($target | machine($in).hostname), rivals: rivals($data; $target),
                            movesFirst: moves_first($in)}]);

# Gives each directory its "action": load a snapshot, recall what a restore has kept, start empty, or stay.
def with_directories($in; $is_only):
    . as $group
    | .directories = [directory_names[] as $name
        | (.members | map(select(any(.directories[]; is_within($name))))) as $owners
        | {$name, place: ($name | place), private: any($owners[]; .dynamicUser), owners: [$owners[].name]}
          + (if .isRebuilt then {} else snapshot_of_directory($in; $owners; $name; $is_only) end)
        | .action = if .snapshot then "load"
                    elif any($in.kept[]?, $in.found[]?; . == {machine: $group.target, $name}) then "recall"
                    elif $group | .isRebuilt or (.target != .home and (.movesFirst | not)) then "empty"
                    else "stay" end];

def has_data: any(.directories[]; .action | IN("load", "recall"));
def has_work($in): has_data or .isRebuilt or (.target != .home and $in.options.undo == null);

def lack_of_snapshots($in):
    [.directories[] | select(.snapshot == null)] as $lacking | .members[0].application as $application
    | [$in.usable[] | select(any(.places[]; IN($lacking[].place | ., without_prefix($application)))).units[0]] as $others
    | "No snapshot of \($in.options.from // names) has \([$lacking[].name] | join(", ")). "
      + if $others != [] then "To take the data of \($others | last): --from=\($others | last)"
        else "To list them: \($in | list_command). To go on without: --allow-empty" end;

# The input is a list of entries of "fleetctl list-data".
def update_error:
    first(.[] | select(.updating))
    | "\(.application)/ is being updated in one stop. Wait for the end, or run: fleetctl rollback \(.application)/";

# The reasons against a restore that can arise during its download, too.
def dangers($in):
    if any(.members[]; .updating) then .members | update_error
    elif .state | IN("ready", "lost") | not then
        "\(names) may still run on \(.hostname), which is \(.state). If that host is off: fleetctl confirm-lost \(.hostname)"
    elif .target != .home and .rivals != [] then
        "\(names) and \(.rivals[0]) would have data with the same name on \(.targetName). Choose another machine."
    elif $in.options.replace then empty
    elif .active != [] then
        "\(.active[0]) is active, and would lose all changes since the backup. Add --replace, or --lost to leave it out."
    elif .state == "lost" and .mirrored != [] then
        "\(names) has a mirror, whose copy is usually newer: fleetctl move --mirror \(.mirrored[0]). To restore anyway, add --replace."
    elif .state == "ready" and $in.options.from then "\(names) has data of its own. Add --replace."
    else empty end;

def distant_keeper($in):
    (.keeper | machine($in)) as $keeper
    | "The restore \($in.options.undo) has kept the data of \(names) on \($keeper.hostname // .keeper)"
      + if $keeper.state == "ready" then ". To start there with only that data: --machine=\($keeper.hostname)"
        else ", which is \($keeper.state). Repeat the command when that machine is back." end;

def doubtful_keepers($in):
    [.members[0].group | finders($in)[] | machine($in).hostname] | select(. != []) as $hosts
    | "The restore \($in.options.undo) has kept data with the same name on \($hosts | join(", ")), which may be that of another unit. "
      + "To start there with only that data: --machine=\($hosts | if length == 1 then .[0] else "MACHINE" end)";

def group_errors($in):
    .target as $target
    | (select(any(.members[]; .name | IN($in.source[]))) | "--from=\($in.options.from) must not change, but the restore includes \(names)."),
      (select(is_stranded($in)) | distant_keeper($in)),
      (select(.keeper == null and (has_data | not)) | doubtful_keepers($in)),
      dangers($in),
      if .keeper and $target != .keeper and (has_data | not) then distant_keeper($in)
      elif $target == null then
          if $in.options.machine then "--machine must name one machine that is ready."
          else "\(names) fits on no machine. For the reason, add --dry-run --machine=MACHINE" end
      elif any(.directories[]; .snapshot == null)
           and ($in.options["allow-empty"] or $in.options.undo or .isRebuilt or ($target == .home and has_data) | not) then
          lack_of_snapshots($in)
      # The leader names at most 32 machines.
      elif $target != .home and (.fitting | length < 32 and all(. != $target)) then
          "\(names) does not fit on \(.targetName). For the reason: fleetctl move \(.members[0].name) \(.targetName) --copied"
      else empty end;

# During the download, a lost home may have returned, a mirror may have taken over, or a user may have started a unit.
def renewed($in):
    def identity: [.home, (.members[]? | .name, .group.directories)];
    . as $old | [$in.data[] | select(.name == $old.members[0].name) | group_facts($in)][0] as $now
    | . + $now | .rivals = rivals($in.data; .target)
    | .errors = [if ($now | identity) != ($old | identity) then
                     "\(names) has got another home or other data meanwhile. Repeat the restore if you still need it."
                 elif $old.state == "lost" and .state != "lost" and ($in.options.replace | not) then
                     "\(.hostname) is back, with the newer data of \(names). To restore anyway, add --replace."
                 else dangers($in) end];

def describe_group($in):
    . as $group
    | "\(names) on \(.targetName)\(if .movesFirst then ", after a move from \(.hostname)" else "" end):",
      (.directories[] | "  \(if .name | startswith("volume:") then "" else "/var/lib/" end)\(.name) "
       + if .action == "load" then
             (.snapshot | describe_snapshot) + if $in.options.from then ", with /\(.source) of \($in.options.from)" else "" end
         elif .action == "recall" then "as it was before the restore \($in.options.undo)"
         elif $group.isRebuilt then "starts empty, for the dumps"
         else "has no \(if $in.options.undo then "kept data" else "snapshot" end), and "
              + if .action == "stay" then "stays as it is" else "starts empty" end
         end);
