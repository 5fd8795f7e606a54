# SPDX-License-Identifier: Apache-2.0
# Which snapshot a restore takes. $in is the input of plan.jq.

def seconds:
    (.[:19] + "Z" | fromdate)
    - (capture("(?<sign>[+-])(?<h>..):(?<m>..)$") // {sign: "+", h: "0", m: "0"}
       | (if .sign == "+" then 60 else -60 end) * ((.h | tonumber) * 60 + (.m | tonumber)));

def tagged($key): .tags[]? | select(startswith($key + "=")) | ltrimstr($key + "=");

# The snapshots that the options allow. The last is the best: the newest one, by preference of this cluster.
def usable($in):
    [$in.snapshots[]? | select(.id | startswith($in.options.snapshot // ""))
     | select(.hostname | test("^fleet-[0-9a-f]+$") and startswith("fleet-" + ($in.options.cluster // "" | ltrimstr("fleet-"))))
     | {id: .id[:8], time, at: (.time | seconds), cluster: .hostname[6:], isOwn: (.hostname == $in.own), units: [tagged("unit")],
        database: [select(any(.tags[]?; . == "dump")) | tagged("database")][0],
        places: [select(any(.tags[]?; . == "data")) | .paths[] | ltrimstr("/run/fleet-data/")]}
     | select(.at < ($in.options.before // infinite | tonumber))]
    | sort_by(.isOwn, .at, .time);

def name_of_place: if startswith("volumes/") then "volume:" + .[8:] else ltrimstr("state/") end;

# Whether all hosts run fleet 3.3.0, which has list-backups, clean --dry-run, and the record of a restore.
def has_level_15: .level >= 15;
def list_command: if has_level_15 then "fleetctl list-backups" else "fleetctl run --like=backup-data restic snapshots" end;

# The rows of "fleetctl list-backups".
def backups($in):
    [usable($in)[] | {name: .units[], snapshot: .id, time: (.at * 1000), directories: [.places[] | name_of_place],
                      database: (.database // ""), clusterID: .cluster, ownCluster: .isOwn}]
    | sort_by(.name, .database, .time);

def of_units($units): map(select(any(.units[]; IN($units[]))));

def best: if . == [] then null else (last | {id, at, cluster, isOwn}) + {others: (map(.cluster) - [last.cluster] | unique)} end;

def place: if startswith("volume:") then "volumes/" + .[7:] else "state/" + . end;

# A name as it was before "apply --as".
def without_prefix($application):
    split($application + "-") as $parts
    | if $application == "" or ($parts | length) < 2 then . else $parts[0] + ($parts[1:] | join($application + "-")) end;

# The data of --from for a place of the units $owners: that with the same name, or else the only data of both sides.
def counterpart($in; $owners; $place; $is_only):
    def is_like($own): [., without_prefix($in.sourceApplication)] | any(IN($own, ($own | without_prefix($owners[0].application))));
    ($in.usable | of_units($in.source) | map(select(.places != []))) as $all
    | ([$in.source[] | select(is_like($owners[].name))] | if . == [] then $in.source else . end) as $units
    | [$units[] as $unit | $all | of_units([$unit]) | last | values | {id, $unit, place: .places[]}] | unique_by(.id, .place)
    | first((map(select(.place | is_like($place))), select($is_only)) | select(length == 1)[0] | {units: [.unit], place})
      // {units: [], $place};

# The snapshot of a directory, and the directory's place in it.
def snapshot_of_directory($in; $owners; $name; $is_only):
    ($name | place) as $place
    | (if $in.options.from then counterpart($in; $owners; $place; $is_only) else {units: [$owners[].name], $place} end) as $source
    | {source: $source.place, snapshot: ($in.usable | of_units($source.units) | map(select(any(.places[]; . == $source.place))) | best)};

def dumps_of($in; $units): $in.usable | of_units($units) | map(select(.database));

# A machine without a role saves a server's directories beside its dumps, and so did fleet 3.1. They count only if clearly newer.
def prefers_dumps($in):
    (dumps_of($in; [.unit]) | last) as $dump
    | [.replaced[] as $unit | $in.usable | of_units([$unit]) | map(select(.places != [])) | last | [.isOwn, .at]]
    | $dump != null and min < [$dump.isOwn, $dump.at] and max < [$dump.isOwn, $dump.at + 3600];

def describe_snapshot:
    "from snapshot \(.id) of \(.at | strftime("%Y-%m-%d %H:%M:%S UTC"))"
    + (if .isOwn then "" else " of the cluster \(.cluster)" end)
    + (if .others == [] then "" else "; other clusters have snapshots, too (--from-cluster=\(.others[0]))" end);
