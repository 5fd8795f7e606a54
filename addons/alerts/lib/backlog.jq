# SPDX-License-Identifier: Apache-2.0
# The changes that wait for one receiver: {changes, leftOut}.

def importance: [.state == "happened", (.unit // "") == "", .severity != "warning"];

# The input is an array of the backlog and the new changes. Among equally important ones, a full backlog keeps the newest.
# So a beginning is never kept without its end.
def merge($max):
    map(.changes[]) as $all
    | ($all | to_entries | sort_by((.value | importance), .key) | .[-$max:] | sort_by(.key) | map(.value)) as $kept
    | {changes: $kept, leftOut: (.[0].leftOut + ($all | length) - ($kept | length))};

# What is left after the delivery of a message; no output if nothing is.
def rest($message): {changes: .changes[($message.changes | length):]} | select(.changes != []);

# Each start finds the recent failovers again. $delivered has a line for each one that the receiver has accepted.
def failover_key: select(.state == "happened") | "\(.since) \(.unit)";
def without_delivered($delivered): .changes |= map(select(any(failover_key; IN($delivered | split("\n")[])) | not));
