# SPDX-License-Identifier: Apache-2.0
# The steps of a restore's plan for databases. $in is the input of plan.jq.

def address: if .application == "" then .unit else .application + "/" end;

def command($in):
    "fleetctl restore --replace"
    + ([$in.options | (.before | values | " --before='\(tonumber | strftime("%Y-%m-%d %H:%M:%S UTC"))'"),
                      (.cluster | values | " --from-cluster=\(.)"), (.from | values | " --from=\(.)")] | add // "");

def is_named_by($units): any(.unit, .replaced[]; IN($units[]));

# The input is a server. The results pair a database with a unit that loads one of its credentials.
def uses($in):
    . as $server | .prefixes[] as $prefix | $in.credentials[] | select(.name | startswith($prefix))
    | {database: (.name | ltrimstr($prefix)), unit: (.units - $server.units)[]};

def used_by($in; $units): [uses($in) | select(.unit | IN($units[])).database] | unique;

# Without a credential that tells, each unit that needs the server may use the database.
def clients($in; $name):
    . as $server | [uses($in)] as $uses
    | [($uses[] | select(.database == $name).unit),
       ($in.data[] | select(.name | IN($server.units[])).neededBy[]?.unit | select(IN($uses[].unit) | not)),
       (select(.replaced == []) | (.units - [.unit])[])];

def has_database($in; $name): any($in.present[.unit][]?; . == $name);

# The dumps for the database $name of a server. --from names another server, the clients of a database, or a database.
# A server gets the dumps of another one only if an argument names it.
def source_dumps($in; $name):
    def named($database): map(select(.database == $database));
    dumps_of($in; [.unit]) as $own | dumps_of($in; $in.source) as $theirs | used_by($in; $in.source) as $used
    | if $in.options.from == null then $own | named($name)
      elif $theirs != [] then (if is_named_by($in.source + [$in.named[].units[]]) then $theirs else [] end) | named($name)
      elif ($used | length) == 1 then $own | named($used[0])
      else $own | named($in.options.from) end;

# The input is a server. The database "new" takes the place of "name", which becomes "kept".
def database_step($in; $name):
    source_dumps($in; $name) as $dumps | ($in.options.into // $name) as $target
    | ($target | if $in.options.undo then beside("before"; $in.options.undo) else beside("restoring"; $in.id) end) as $new
    | {server: ., name: $target, $new, kept: ($target | beside("before"; $in.id)), exists: has_database($in; $target),
       snapshot: ($dumps | best), source: ($dumps | last.database), sourceUnit: ($dumps | last.units[0]),
       like: (if ($in.options | .from or .into) and has_database($in; $name) then $name else null end),
       clients: (if $in.options.into then [] else clients($in; $name) end),
       isPossible: ($dumps != [] or has_database($in; $new))};

# For --database, among the servers of the input.
def named_database($in; $name):
    map(database_step($in; $name) | select(.isPossible)) as $steps
    | if ($steps | length) == 1 then $steps[0]
      elif $steps != [] then {error: "Several servers have a database \($name). Add one of: \([$steps[].server.unit] | join(", "))"}
      elif . == [] then {error: "No unit has a dump program. If you use the add-on postgres, apply it again; only later backups have dumps."}
      elif $in.options.undo then {error: "The restore \($in.options.undo) has kept no database \($name)."}
      else (dumps_of($in; [.[].unit] + $in.source) | map(.database) | unique) as $saved
          | {error: ("No snapshot has a dump \(if $in.options.from then "of \($in.options.from) for" else "of" end) the database \($name). "
                     + if $saved != [] then "There are dumps of: \($saved | join(", "))"
                       else "To list them: \($in | list_command)" end)}
      end;

# A dropped database keeps its last snapshots. So an absent one returns only if a unit uses it, or if it was saved within a day of
# the server's last dump.
def all_databases($in):
    dumps_of($in; [.unit]) as $dumps | [uses($in).database] as $used
    | ([$dumps[].database, $used[], $in.present[.unit][]? | select(is_database_name and is_ordinary)] | unique[]) as $name
    | database_step($in; $name)
    | if .isPossible or .exists or $in.options.undo or $in.options["allow-empty"] | not then
          {error: "No snapshot has a dump of the database \($name), which units use. To go on without: --allow-empty"}
      elif .isPossible | not then {note: "Left out: the database \($name), which has no earlier state, and stays as it is."}
      elif .exists or ($name | IN($used[])) or .snapshot.at > ($dumps | last.at) - 86400 then .
      else {note: "Left out: the database \($name), which the last backups lack. To restore it: \(command($in)) --database=\($name)"}
      end;

def database_errors($in):
    if .exists and $in.options.into then "The database \(.name) exists. Give --into a new name."
    elif $in.options.from and [.source, .sourceUnit] == [.name, .server.unit] then
        "--from=\($in.options.from) must not change, but \(.name) is its database. Give --database the one that gets the data."
    elif $in.options.from and .source != .name and (.exists or $in.options.into | not) then
        "The database \(.name) does not exist, so it has no owner for the data. Create it first."
    elif .exists and ($in.options.replace | not) then
        "The database \(.name) would lose all changes since the backup. Add --replace, or load it beside the present one: "
        + "--database=\(.name) --into=NAME"
    else empty end;

def describe_database($in):
    "The \(if .exists then "" else "new " end)database \(.name) of \(.server | address) "
    + if .snapshot == null then "as it was before the restore \($in.options.undo)"
      else (.snapshot | describe_snapshot) + if $in.options | .from or .into then ", with the dump of \(.source)" else "" end end;
