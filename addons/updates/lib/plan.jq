# SPDX-License-Identifier: Apache-2.0
# Decides for each image of one application. The input is the application of survey.jq, with these further members:
#
#   releases, histories   as in record.jq
#   site                  of GET /application-status
#   resolved              tonight's checks, by image
#   attempt               null; or after tonight's release: {after, digests, status, reason}
#
# $settings has "mode", "minAge" and "now". An image gets one of these outcomes:
#
#   unchecked   the application is stopped
#   delayed     the registry has refused, or the release could not begin; the next run tries again
#   current     nothing to do
#   updated     tonight
#   failed      never again
#   held        a person has to decide
#   waiting     a later run may release it
#   due         it is released now

include "text";
include "record";
include "survey";

def milliseconds:
    capture("(?<count>[0-9]+)(?<unit>.*)") | (.count | tonumber) * 1000 * {"": 0, s: 1, min: 60, h: 3600, d: 86400}[.unit];

def is_running: .state == "running" and (.site | IN("down", "partly-down") | not);

# The containers of one image share their notices. Those stay on their unit, or a problem would begin again.
def images:
    . as $app
    | .containers | group_by(.image)[]
    | map(select(.isFollowed)) as $followed
    | select($followed != [])
    | [$app.notices[] | select(.name | IN($followed[].name))] as $notices
    | {image: .[0].image, containers: $followed, unmarked: map(select(.isFollowed | not).name), $notices,
       unit: ($notices[0].name // ($followed | min_by([.isJob, .name]).name))}
      + (.[0].image as $image | $app | if is_idle and .attempt == null then {} else .resolved[$image] end | {digest, refusal});

# A rollback leaves a job on the failed image, so the services count if there are any.
def is_current:
    .digest as $digest | .containers | (if all(.isJob) then . else map(select(.isJob | not)) end) | all(.digest == $digest);

def is_ripe($settings):
    .digest as $digest
    | ($settings.minAge | milliseconds) as $age
    | $age == 0 or any(.notices[]; .topic == "newer-image" and (.text | startswith($digest)) and .at + $age <= $settings.now);

def has_failed_before: (.digest | short) as $short | any(.notices[]; .topic == "update-failed.\($short)");

# The release that tonight's attempt has made; null: it has made none.
def attempted:
    .attempt as $attempt | first((.releases[]? | select($attempt != null and .number > $attempt.after and is_own)), null);

# A rollout that ends well can still leave a site that does not serve. Only the client's exit status says so.
def all_failures:
    attempted as $release
    | failures + [.attempt | select($release.verdict == "done" and .status != 0) | {digests, culprits: .digests}];

def hold($app; $settings):
    if $settings.mode == "notify" then "MODE=notify updates nothing"
    elif $app.id == "none" then "the unit is in no application, so no release could be undone: apply its directory"
    elif $app.hasData and any(.containers[]; .spansMajors)
    then "it may be a new major version of the database, which converts the data: write the major version into the tag"
    elif $app.hasData and all(.containers[]; .withState == null)
    then "it may migrate the application's data: set RollbackWithState= of \(.unit) to yes or no"
    elif $app | stops_in_vain
    then "the last two updates have stopped the application in vain; remove the cause, and run fleetctl release "
         + "\([.containers[].name] | join(" ")): \($app.releases[0].restorePoint.reason | plain)"
    elif .unmarked != [] then "\(.unmarked[0]) has the same image, and would stay behind: give it AutoUpdate=registry, too"
    else null
    end;

def obstacle($settings):
    if .releases[0] | . != null and is_users_rollback
    then "a user has rolled the application back; the next apply or release ends that"
    elif is_running | not then "the application is not running"
    elif .releases[0] | . != null and is_open then "another release has not ended"
    elif .attempt != null or .releases[0].created > $settings.now then "the application has changed during this run"
    else null
    end;

def outcome($app; $failures; $named; $settings):
    (.digest // "" | short) as $short
    | ($app | attempted) as $release
    | ($short | IN($app.attempt.digests[]?)) as $was_tried
    | ($app.releases[0] | . != null and is_open and is_own and (digests([]) | any(. == $short))) as $is_open
    | (any($failures[].culprits[]; . == $short) or (.digest != null and has_failed_before)) as $has_failed
    | (hold($app; $settings)) as $hold
    | ($app | obstacle($settings)) as $obstacle
    | if .refusal then ["delayed", "\(.image) could not be checked: \(.refusal)"]
      elif .digest == null then ["unchecked", "the application is not running"]
      elif $was_tried and ($release == null or (($release | is_aborted) and ($app | stops_in_vain | not)))
           and (is_current | not) then ["delayed", "the release of \(.image) could not begin: \($app.attempt.reason)"]
      elif $is_open then ["held", "its rollout has not ended: see fleetctl list-rollouts"]
      elif is_current and (($has_failed | not) or (($app | is_running) and ($was_tried | not)))
      then [if $was_tried then "updated" else "current" end]
      elif $has_failed and (has_failed_before or ($app.releases[0] | is_users_rollback | not))
      then ["failed", (select($was_tried) | $app.attempt.reason)]
      elif $hold then ["held", $hold]
      elif $obstacle then ["waiting", $obstacle]
      # Images that have changed together may need each other.
      elif any($failures[]; any(.digests[]; . == $short) and any(.culprits[]; IN($named[])))
      then ["waiting", "another image of its release has failed"]
      elif is_ripe($settings) | not
      then ["waiting", "the tag has not named it for MIN_AGE=\($settings.minAge) yet", $settings.minAge]
      else ["due"]
      end
    | {outcome: .[0], reason: .[1], awaitedAge: .[2]};

# By default, a failed rollout pauses, and nobody is there at night. Old code must not meet migrated data, so data rules this out.
def needs_rollback($app):
    ($app | attempted) as $release
    | any(.[]; .outcome == "failed" and (.digest | short | IN($app.attempt.digests[]?)))
      and ($app.hasData | not) and $release != null and $release == $app.releases[0]
      and ($release.verdict | IN("failed", "done")) and ($release | is_aborted | not)
      and all($release.units[].name as $name | $app.containers[] | select(.name == $name); .hasFailureRule | not);

def plan($settings):
    . as $app
    | all_failures as $failures
    | [images] as $images
    | [$images[].digest | values | short] as $named
    | $images | map(. + outcome($app; $failures; $named; $settings))
    | map(select(.outcome == "due")) as $due
    | {name: $app.name, untagged: $app.untagged, notices: $app.notices,
       images: map(.units = [.containers[].name] | del(.containers, .unmarked)),
       release: (if $due == [] then null
                 else {units: [$due[].containers[].name], digests: [$due[].digest | short], after: ($app.releases[0].number // 0),
                       message: release_message([$due[].digest])}
                 end),
       rollback: (if needs_rollback($app) then {message: ROLLBACK_MESSAGE} else null end)};
