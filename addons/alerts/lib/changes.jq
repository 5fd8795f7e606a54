# SPDX-License-Identifier: Apache-2.0
# What is new in a response of GET /problems.

def is_blind: .kind == "no-leader" or .kind == "fleetd-unreachable";
def is_notice: .kind | startswith("notice-");
def is_about_receivers: .unit == "alerts.service" and .kind == "notice-warning";
def is_ignored($settings): .kind as $kind | any($settings.ignored | splits("[ ,]+"); . == $kind);
def is_severe($settings): .severity == "error" or $settings.severity == "warning" or is_about_receivers;

# The machine of a notice is only its last sender.
def problem_key: "\(.kind) \(.unit) \(if is_notice then "" else .machineID end)";

# All mail addresses share one topic, in whose text bin/alerts has put each failing one as <ADDRESS>.
def causes: (.parts // []) + [select(is_about_receivers) | .reason | scan("<[^ >]+>")];

# A new leader lists a problem without its parts at first.
def listed($before; $settings):
    [.problems[] | select(is_severe($settings) and (is_ignored($settings) | not))
     | {key: problem_key, value: ({parts: ($before[problem_key].parts // [])} + .)}]
    | from_entries;

# A list that lacks a leader, or is cut, cannot show that another problem has ended.
def is_partial: any(.problems[]; is_blind) or .leftOut > 0;

# An error or a warning with its topic replaces an overdue notice, but does not resolve it.
def is_replaced($list):
    . as $old
    | .kind == "notice-overdue"
      and any($list.problems[]; is_notice and .unit == $old.unit and (.parts == null or .parts - $old.parts != .parts));

def unresolved($list):
    ($list | is_partial) as $is_partial | map_values(select(($is_partial and (is_blind | not)) or is_replaced($list)));

def began($before): select($before[problem_key] as $old | $old == null or causes - ($old | causes) != []) | .state = "began";
def ended($open): select($open[problem_key] == null) | .state = "ended";

# After a restore of the cluster, the numbers of events repeat.
def event_key: "\(.number) \(.at)";

# It has the members of a problem.
def lost_writes:
    {state: "happened", kind, severity, unit, machineID, hostname: (.hostname // ""), since: .at, reason,
     summary: "\(.unit) has failed over", advice: "fleetctl events --kind=\(.kind)", affectedCount: 0, affectedUnits: []};

# $known is the member "known" of the previous result, or null at the start.
def compare($known; $settings):
    . as $list
    | ($known.open // {}) as $before
    | (($before | unresolved($list)) + listed($before; $settings)) as $open
    | [.failovers[]? | select((event_key | IN($known.failovers[]?)) or is_ignored($settings) | not)] as $failovers
    | {known: {open: $open, failovers: ($known.failovers + ($failovers | map(event_key)))},
       changes: [(select($known == null) | {state: "started", hostname: $settings.host, open: ($open | length)}),
                 ($open[] | began($before)), ($before[] | ended($open)), ($failovers[] | lost_writes)]};
