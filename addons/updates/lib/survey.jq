# SPDX-License-Identifier: Apache-2.0
# What the add-on needs to know of the units, and what it asks the registries.

include "text";

# The values of an option since its last empty line.
def option($section; $name):
    reduce (.options[]? | select(.section == $section and .name == $name).value) as $value
        ([]; if $value == "" then [] else . + [$value] end);

def switch($name):
    option("X-Fleet"; $name) | last // "" | ascii_downcase
    | if IN("yes", "true", "1", "on", "t") then "yes" elif IN("no", "false", "0", "off", "f", "n") then "no" else null end;

# "db" for db.service, db@1.service and db:alias.
def service: sub("[@:].*|\\.service$"; "");

def is_job: option("Service"; "Type") | last == "oneshot";

def container($mode):
    {name, image: .taggedImage, digest: .imageDigest, isMarked: (.autoUpdate == true),
     isFollowed: (.autoUpdate == true or $mode == "notify"), spansMajors: (.tagSpansMajors == true),
     isJob: is_job, withState: switch("RollbackWithState"),
     hasFailureRule: (option("X-Fleet"; "UpdateOnFailure") != [])}
    + if $mode == "notify" then {options} else {} end;

# A migration can also reach the data of another application, such as that of the add-on postgres.
def with_data:
    [.[] | select(.hasData).units[].name | service] as $keepers
    | map(.hasData = (.hasData
                      or any(.units[] | option("X-Fleet"; "Needs")[] | splits("\\s+") | service; IN($keepers[]))));

# The input has the lists "units", "applications", "data" and "notices" of the API. The services outside of applications get the ID
# "none". A job there is that of a "fleetctl run", and may have its model's label.
def survey($mode):
    INDEX(.units[]; .name) as $units
    | INDEX(.data[]; .name) as $sticky
    | [.notices[] | select(.author == "updates.service" and .name != .author)] as $notices
    | INDEX(.applications[].units[]?; .) as $members
    | .applications + [{id: "none", units: [.units[] | select($members[.name] or is_job | not).name]}]
    | map(.units = [$units[.units[]?] | values]
          | .hasData = any(.units[]; $sticky[.name] or .writesMount or option("Service"; "StateDirectory") != []))
    | with_data
    | map(INDEX(.units[]; .name) as $own
          | [.units[] | select(.replicaOf == null)] as $files
          | {id, name: (if .id == "none" then "no application" else (.name | plain) + "/" end), state, hasData,
             containers: [$files[] | select(.taggedImage and .imageDigest) | container($mode)],
             untagged: [$files[] | select(.autoUpdate and .taggedImage == null).name],
             notices: [$notices[] | select($own[.name])]}
          | select(any(.containers[]; .isFollowed) or .untagged != [] or .notices != []));

def is_idle: .state | IN("stopped", "finished");

# The requests to POST /pull that an application still needs tonight. The leader keeps the result of the first form for a release.
def queries($mode; $resolved):
    select(is_idle | not)
    | [.containers[] | select(.isFollowed and $resolved[.image] == null)] | unique_by(.image)[]
    | {image, body: (if $mode == "update" then {release: true, unit: .name} else {image, unit: .name, options} end)};

# An entry of the file for "fleetctl release --resolved". The input is the request.
def resolution($first; $last):
    if $last.digest // "" | test("\\Asha256:[0-9a-f]{64}\\z")
    then {unit, digest: $last.digest, trusted: $last.trusted, ticket: $first.ticket}
    elif $last.pending then {refusal: "the pull takes too long"}
    else {refusal: ($last.error.message // $last.warning | plain)}
    end;
