# SPDX-License-Identifier: Apache-2.0
# What the daily check reads. Any machine may run it, so it keeps its record in the repository, as the tags of a tiny snapshot:
#   number=N      the newest record has the highest one
#   day=N         of the last check that has passed, since 1970
#   part=N        the last part that has passed
#   damaged=N/T   the part that has failed, or nothing

# The input is the result of "restic snapshots --json".
def last_record:
    [.[]? | select(.hostname == "fleet-check") | [.tags[]? | capture("^(?<key>[a-z]+)=(?<value>.*)")]
     | map({key, value: (.value | if test("^[0-9]+$") then tonumber else . end)}) | from_entries]
    | {number: 0, day: 0, part: 0, damaged: ""} + max_by(.number);

# One part for each day since the record, and at least one.
def due_parts($today; $count):
    (if .day == 0 then 1 else [1, $today - .day] | max end) as $days
    | range(.part; .part + ([$days, $count] | min)) % $count + 1;

# The input is a record. The results are values for --read-data-subset, where "0/0" stands for no data.
def subsets($today; $count):
    if .damaged != "" then .damaged
    elif $count == 0 then "0/0"
    else "\(due_parts($today; $count))/\($count)"
    end;

# The record after a subset has passed. Only a rotation needs to know its place.
def passed($subset; $today):
    ($subset | split("/") | map(tonumber)) as [$part, $count]
    | .damaged = "" | if $count > 1 then . + {$part, day: $today} else . end;

def next_tags: .number += 1 | to_entries | map("\(.key)=\(.value)") | join(",");
