# SPDX-License-Identifier: Apache-2.0
# The text that people get. $name is that of the cluster.

def details:
    ": \(.reason)"
    + (if .affectedCount > 0 then "; it affects \(.affectedUnits | join(", ") | .[:200])" else "" end)
    + " (try: \(.advice))";

# A change with "below" belongs to the one above it. No output for one that is only in the JSON.
def line($name):
    (if .hostname != "" and .unit != "" then " on \(.hostname)" else "" end) as $where
    | if .state == "started" then "Alerts now run on \(.hostname). Open problems: \(.open)."
      elif .below == "unlisted" then empty
      elif .below != null then "  \(.below): \(.summary)\($where)" + (if .below == "cause" then details else "" end)
          + (if .more > 0 then ", and \(.more) more" else "" end)
      elif .state == "ended" then "RESOLVED: \(.summary)\($where)"
          + (if .kind | startswith("notice-") then " (it was: \(.reason))" else "" end)
      else "\(.severity | ascii_upcase): \(.summary)"
          + (if .state == "happened" then " to \(.hostname) at \(.since / 1000 | floor | todate)" else $where end)
          + details
      end
    | "[\($name)] \(.)";

# It counts with the escapes of Slack's format.
def line_size($name): [line($name) | (@html | utf8bytelength) + 1] | add // 0;

# The first changes of a backlog.
def first_changes($name; $max):
    .[:1] + [foreach .[] as $change (0; . + ($change | line_size($name)); select(. <= $max) | $change)][1:];

# The input is a backlog.
def message($name; $max):
    .changes |= first_changes($name; $max)
    | {text: ([(.changes[] | line($name)),
               (.leftOut | select(. > 0) | "[\($name)] \(.) more changes; fleetctl status lists the open problems.")]
               | if . == [] then "[\($name)] fleetctl status lists the open problems." else join("\n") end),
       cluster: $name, changes};

# The shortest message that advances a backlog. The reason of a problem may quote any program.
def bare_message($name):
    .changes[0] |= (if .state | IN("began", "ended") then .reason = "see fleetctl journal alerts for the text" else . end)
    | message($name; 0);

# ---- the forms of a message for each receiver ----

def slack_body: {text: (.text | gsub("&"; "&amp;") | gsub("<"; "&lt;") | gsub(">"; "&gt;"))};

def ntfy_priority:
    if any(.changes[]; .state == "happened" or (.state == "began" and .severity == "error")) then "high" else "default" end;

def mail_subject:
    .cluster as $name
    | first((.changes[] | select(.state | IN("began", "happened")) | line($name)), .text | split("\n")[0])
    | gsub("[^ -~]"; "?") | .[:120];
