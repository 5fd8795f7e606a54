# SPDX-License-Identifier: Apache-2.0
# What has changed in a response of GET /problems. incidents.jq decides when people are told.
#
# An entry is what the add-on remembers of a problem. Its times are seconds of this host's uptime.
#
#   problem    as it was last listed
#   seen       when it became news
#   renewed    when it became news again; null: it has not
#   isListed   whether the latest response has it
#   unlisted   since when the responses lack it; null: they have it
#   gone       since when the responses show that it has ended; null: they do not
#   told       null, "alone", or "below" another problem

def is_blind: .kind == "no-leader" or .kind == "fleetd-unreachable";
def is_notice: .kind | startswith("notice-");
def is_host: .kind | IN("machine-lost", "machine-missing", "machine-hung");
def is_site: .kind | IN("site-down", "site-failing");
def is_about_receivers: .unit == "alerts.service" and .kind == "notice-warning";
def is_ignored($settings): .kind as $kind | any($settings.ignored | splits("[ ,]+"); . == $kind);
def is_severe($settings): .severity == "error" or $settings.severity == "warning" or is_about_receivers;

# Its parts are the copies that may have acknowledged writes. The data of a release that has returned by itself has none.
def has_nothing_to_save: .kind == "old-data-kept" and .parts == null;

# The machine of a notice is only its last sender.
def problem_key: "\(.kind) \(.unit) \(if is_notice then "" else .machineID end)";

# All mail addresses share one topic, in whose text bin/alerts has put each failing one as <ADDRESS>.
def topics: (.parts // []) + [select(is_about_receivers) | .reason | scan("<[^ >]+>")];

# The kinds that can describe one fault have the same subject.
def subject:
    if is_host then "machine \(.machineID)"
    elif is_site then "site \(.unit)"
    elif is_notice then "notice \(.unit)"
    elif .kind | IN("mirror-behind", "failover-blocked") then "mirror \(.unit)"
    elif .kind | IN("unit-failed", "unit-flapping", "unit-unhealthy", "unit-not-serving", "unit-unplaced", "unit-waiting")
    then "unit \(.unit)"
    else problem_key
    end;

# Whether the listed problem continues that of the entry $old. A global unit has a problem of its own on each machine.
def continues($old; $entries):
    if is_notice then .parts == null or .parts - $old.problem.parts != .parts
    else .machineID == "" or $old.problem.machineID == "" or .machineID == $old.problem.machineID
        or ($entries[problem_key].seen // infinite) >= ($old.unlisted // infinite)
    end;

# A list that lacks a leader, or is cut, cannot show that another problem has ended.
def is_partial: any(.problems[]; is_blind) or .leftOut > 0;

# A further topic is news, and so is a further loss of a machine. A new leader lists a problem without its parts at first.
def listed_entry($old; $now):
    ({parts: ($old.problem.parts // [])} + .) as $problem
    | ($old == null or ($problem | topics) - ($old.problem | topics) != [] or (is_host and $old.gone != null)) as $is_news
    | $old + {$problem, isListed: true, unlisted: null, gone: null} + (if $is_news then {seen: $now, told: null} else {} end)
    | if $is_news and $old != null then .renewed = $now else . end;

# The one rule for RESOLVED: a problem is gone only if a complete list has nothing that continues it, of any severity.
def updated_entries($before; $settings):
    is_partial as $is_partial
    | (reduce .problems[] as $problem ({}; .[$problem | subject] += [$problem])) as $by_subject
    | ($before | map_values(
          . as $old
          | (($is_partial and (.problem | is_blind | not))
             or any($by_subject[.problem | subject][]?; continues($old; $before))) as $lasts
          | .isListed = false
          | .unlisted //= $settings.now
          | .gone = (if $lasts then null else .gone // $settings.now end)))
      + ([.problems[] | select(is_severe($settings) and (is_ignored($settings) | not))
          | select($before[problem_key] != null or (has_nothing_to_save | not))
          | {key: problem_key, value: listed_entry($before[problem_key]; $settings.now)}] | from_entries);

# After a restore of the cluster, the numbers of events repeat.
def event_key: "\(.number) \(.at)";

# It has the members of a problem.
def lost_writes:
    {state: "happened", kind, severity, unit, machineID, hostname: (.hostname // ""), since: .at, reason,
     summary: "\(.unit) has failed over", advice: "fleetctl events --kind=\(.kind)", affectedCount: 0, affectedUnits: []};
