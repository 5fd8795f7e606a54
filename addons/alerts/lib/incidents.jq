# SPDX-License-Identifier: Apache-2.0
# Decides when people are told of a change (docs/design/problems.md). An incident is a set of entries (changes.jq) that share their
# messages: all that follows the loss of one machine, or the outages with their causes, or the problems of one subject.
# When one change of an incident is due, all its changes are sent. Here an entry also has these members:
#
#   incident   its name
#   role       "head" has a line of its own; "cause" stands below an outage; "effect" has followed the loss of a machine
#   outages    the keys of the outages that it has explained

include "changes";
include "message";

# In seconds.
def GATHER: 10;      # For the problems that come with a new one,
def GATHER_MAX: 30;  # and for those that the cluster says are on their way.
def CONFIRM: 20;     # For a problem that returns, perhaps as another kind.
def CONFIRM_MAX: 45;
def PROXY: 45;       # For a proxy to report that visitors still get errors.
def RECOVER_MAX: 60; # For the effects of a machine's loss to end after its return.
def UPDATE: 20;      # For further news of an incident.
def LATER: 60;
def LAST: 600;
# A problem is an effect if it begins within these times of the loss. A unit may wait for five minutes before it has a problem.
def BEFORE_LOSS: 60;
def AFTER_LOSS: 360;

def EFFECTS_LISTED: 6;
def MESSAGES_MAX: 5; # For the loss of one machine.

# ---- incidents and roles ----

def is_of_host: .incident // "" | startswith("machine ");

# Whether the entry's problem may be an effect of the machine's, whose entry is $host. An old problem counts from its latest news.
def follows($host):
    .problem as $problem
    | (if .renewed != null then 1000 * (.renewed - $host.seen) else ($problem.since // 0) - ($host.problem.since // 0) end) as $after_ms
    | if $problem | is_blind or is_about_receivers then false
      elif $problem.unit == "" and $problem.machineID == $host.problem.machineID then true
      elif any($problem.causes[]?; problem_key == ($host.problem | problem_key)) then true
      elif $after_ms < -1000 * BEFORE_LOSS then false
      else $after_ms <= 1000 * AFTER_LOSS or ($host.gone != null and .seen >= $host.gone)
          or ($problem.kind | IN("mirror-behind", "failover-blocked", "no-spare-room", "old-data-kept"))
      end;

# A cause stays below its outage until that is resolved, also if the cluster no longer names it. So do the site's failing requests.
def with_outages:
    . as $entries
    | reduce (.[].problem | select(.kind == "site-down") | problem_key as $key
              | (.causes[]?, .kind = "site-failing") | [problem_key, $key]) as [$cause, $outage]
          (.; if has($cause) then .[$cause].outages |= (. + [$outage] | unique) else . end)
    | map_values(.outages |= [.[]? | select($entries[.] != null)]);

def classified:
    with_outages
    | [.[] | select(.problem | is_host)] as $hosts
    | map_values(
          . as $entry
          | first(($hosts[] | select($entry.problem | is_host) | $entry),
                  ($hosts[] | select((.problem | subject) == $entry.incident)),
                  ($hosts[] | . as $host | select($entry | follows($host))),
                  null) as $host
          | .incident = (if $host != null then $host.problem | subject
                         elif .outages != [] or (.problem | is_site) then "outages"
                         else .problem | subject
                         end))
    # A cause must be in the message of its outage.
    | . as $entries
    | map_values(if .outages != [] and (is_of_host | not) then .incident = $entries[.outages[0]].incident else . end
                 | .role = (if .problem | is_host then "head"
                            elif .outages != [] then "cause"
                            elif is_of_host and (.problem | is_site | not) then "effect"
                            else "head"
                            end));

# ---- when an incident's changes are due ----

# $at has "now", "isSettled", and "sent": the number of messages that a machine's incident has had.

def has_waited($since; $least; $most; $at): $at.now - $since >= (if $at.isSettled then $least else $most end);
def has_ended($at):
    .gone != null and has_waited(.gone; CONFIRM; CONFIRM_MAX; $at) and (.problem.kind != "site-down" or $at.now - .unlisted >= PROXY);

# An entry that was told below another one gets a line of its own if it outlasts that one.
def is_news: .told == null or (.told == "below" and .role == "head" and .isListed and (.problem | is_host | not));

# The input is the entries of a machine's incident. Only a person can end old-data-kept.
def is_over($at):
    map(select(.problem | is_host)) as $hosts
    | all(.[]; if .role == "head" then has_ended($at) else (.isListed | not) or .problem.kind == "old-data-kept" end) as $has_recovered
    | all($hosts[]; .gone != null and has_waited(.gone; CONFIRM; RECOVER_MAX; $at | .isSettled = (.isSettled and $has_recovered)));

# After the first message of a machine's incident, the less urgent a change is, the sooner it waits for the last message.
# null: it has no message of its own.
def update_wait($at):
    if .problem | is_host then GATHER
    elif .role == "head" then UPDATE
    elif .isListed | not then null
    elif .problem.severity == "error" then (if $at.sent < 2 then LATER else LAST end)
    elif $at.sent < 2 then LAST
    else null
    end;

def is_explaining($entries): any(.outages[]; $entries[.].isListed);

def news_wait($entries; $at):
    if .role == "cause" and (is_explaining($entries) or .problem.severity != "error" or (.isListed | not)) then null
    elif is_of_host and $at.sent > 0 then update_wait($at)
    elif .role == "effect" then null
    elif .role == "cause" then LATER
    elif $at.isSettled or (.problem | is_blind) then GATHER
    else GATHER_MAX
    end;

# The input is the entries of one incident.
def is_due($entries; $at):
    map(select(.role == "head" and (.problem | is_site))) as $sites
    | any(.[]; is_news and (news_wait($entries; $at) as $wait | $wait != null and $at.now - .seen >= $wait))
      or if .[0] | is_of_host
         then is_over($at)
             or ($at.sent < 2 and any(.[]; .told == "alone" and (.problem | is_host | not) and has_ended($at)))
             or ($at.sent < 4 and $sites != [] and all($sites[]; has_ended($at)))
         else any(.[]; .role == "head" and has_ended($at))
         end;

def loss_wait($at): if $at.sent == 0 then GATHER_MAX elif $at.sent < 3 then UPDATE else LAST end;

# ---- the changes of a message ----

def began($below): .problem + {state: "began"} + (if $below != null then {$below} else {} end);

# The input is an array of changes.
def shortened:
    (length - EFFECTS_LISTED) as $more
    | if $more <= 0 then . else .[EFFECTS_LISTED - 1].more = $more | .[EFFECTS_LISTED:][].below = "unlisted" end;

# The input is the entries that are told now: each outage, below them their causes, then the rest.
def beginnings:
    map(select(.role == "head" and is_news)) as $heads
    | [$heads[] | select(.problem | is_site) | .problem | problem_key] as $sites
    | def is_below: .isListed and .outages - $sites != .outages;
      def is_urgent: $heads == [] and .problem.severity == "error";
      map(select(.role != "head" and .isListed and .told == null and (is_below | not))) as $rest
    | ($heads[] | select(.problem | is_site) | began(null)),
      (.[] | select(is_below) | began(if .problem | is_site then "unlisted" else "cause" end)),
      ($heads[] | select((.problem | is_site) or is_below | not) | began(null)),
      ($rest[] | select(is_urgent) | began(null)),
      ($rest[] | select(.problem | is_site) | began("unlisted")),
      ([$rest[] | select(is_urgent or (.problem | is_site) | not) | began("also")] | sort_by(.severity != "error") | shortened[]);

# Whoever has read of a problem in a line of its own also reads of its end.
def ending: .problem + {state: "ended"} + (if .told == "below" and .role != "head" then {below: "unlisted"} else {} end);

# ---- one step ----

def incidents: reduce .[] as $entry ({}; .[$entry.incident] += [$entry]);

def situation($list; $known; $settings; $incident):
    {now: $settings.now, isSettled: ($list.settled != false), sent: ($known.sent[$incident] // 0)};

# The input is the entries. A machine is resolved with its whole incident, and what stands below a head ends with it.
def ended_keys($due; at):
    . as $entries
    | incidents as $incidents
    | [to_entries[] | select($due[.value.incident] and (.value | .incident as $name | ($name | at) as $at
          | if .problem | is_host then $incidents[$name] | is_over($at)
            elif .role == "head" then has_ended($at)
            elif .gone == null then false
            else has_ended($at) or any(.outages[]; $entries[.] | has_ended($at)) or (is_of_host and ($incidents[$name] | is_over($at)))
            end)) | .key];

# Nobody needs to learn of a moment without a leader, nor of a past problem that would have stood below another one.
def is_forgotten($now): .told == null and .gone != null and ((.problem | is_blind) or (.role != "head" and $now - .gone >= CONFIRM));

# The input is an array of changes. No rule tells MESSAGES_MAX from more.
def message_count($settings):
    [limit(MESSAGES_MAX; while(. != []; .[(first_changes($settings.name; $settings.size) | length):]))] | length;

# $known is the member "known" of the previous result, or null at the start. The result's "isPending" says whether the same
# input may give changes later.
def compare($known; $settings):
    . as $list
    | $settings.now as $now
    | def at: situation($list; $known; $settings; .);
      (updated_entries($known.entries // {}; $settings) | classified | with_entries(select(.value | is_forgotten($now) | not))) as $entries
    | ($entries | incidents) as $incidents
    | [.failovers[]? | select((event_key | IN($known.failovers[]?)) or is_ignored($settings) | not)] as $failovers
    | ($known.losses + [$failovers[] | {change: lost_writes, seen: $now}]) as $losses
    | first(($entries[] | select(.problem | is_host) | .incident), null) as $host
    | ($losses != [] and $now - $losses[0].seen >= (if $host == null then GATHER else loss_wait($host | at) end)) as $are_losses_due
    | ($incidents | with_entries(.key as $name | .value |= (is_due($entries; $name | at) or ($name == $host and $are_losses_due)))) as $due
    | ($entries | ended_keys($due; at)) as $ended
    # What outlasts the head of its incident is told in the same message.
    | ($entries | delpaths($ended | map([.])) | classified) as $left
    | [$entries | to_entries[] | select($due[.value.incident]) | $left[.key] // (.value | select(.told == null and .role == "head"))]
      as $told
    | (if $host != null then $due[$host] else $are_losses_due or any($due[]; .) end) as $tells_losses
    | [($told | beginnings)] as $beginnings
    | [$entries[$ended[]] | select(.told != null or .role == "head") | ending] as $endings
    | ($known.isStarted or $beginnings != [] or $entries == {} or ($tells_losses and $losses != [])) as $is_started
    | [(select($is_started and ($known.isStarted | not)) | {state: "started", hostname: $settings.host,
                                                            open: ([($entries[] | select(.isListed) | .problem), $beginnings[] | problem_key]
                                                                   | unique | length)}),
       ($endings[] | select($entries[problem_key].told != null)), ($beginnings[] | select(.below != "also")),
       ($endings[] | select($entries[problem_key].told == null)), ($losses[] | select($tells_losses) | .change),
       ($beginnings[] | select(.below == "also"))] as $changes
    | (reduce $beginnings[] as $change ($left; ($change | problem_key) as $key
          | if has($key) | not then . elif $change.below == null or .[$key].told == "alone" then .[$key].told = "alone"
            else .[$key].told = "below" end)) as $left
    | {$changes,
       known: {entries: $left, isStarted: $is_started, losses: (if $tells_losses then [] else $losses end),
               failovers: ($known.failovers + ($failovers | map(event_key))),
               sent: ([$left[] | select(.problem | is_host) | .incident as $name
                       | {key: $name, value: (if .told == null then 0
                                              else ($name | at.sent) + (if $due[$name] then $changes | message_count($settings) else 0 end)
                                              end)}] | from_entries)}}
    | .isPending = (.known.losses != [] or any($left[]; is_news or (.isListed | not)));
