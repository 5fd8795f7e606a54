# SPDX-License-Identifier: Apache-2.0
# What the journal and the notice "updates" say of the plans.

include "text";

# The input is an array with the output of "fleetctl release -o json", or an empty one.
def attempt($plan; $status):
    ($plan.release | {after, digests})
    + {$status, reason: (first((.[0].units[]? | select(.result == "failed") | .reason),
                               (.[0].messages[]? | select(test("revision [0-9]+ failed"))), .[0].messages[-1]?, null) | plain)};

def lines:
    .name as $name
    | [(.images[] | "\($name): \(.image)\(if .digest then " (\(.digest | short))" else "" end): \(.outcome)"
                    + if .reason then ": \(.reason)" else "" end),
       (.untagged[] | "\($name): \(.) is marked, but its Image= has no tag in a registry")];

# The input is an array of the plans.
def summary:
    def named($outcome): map(select(any(.images[]; .outcome == $outcome)).name) | select(. != []) | "\($outcome): \(join(" "))";
    [.[].images[] | select(.digest).image] as $checked
    | ["checked \($checked | unique | length | "\(.) image\(if . == 1 then "" else "s" end)")",
       named("updated", "failed", "held", "delayed", "waiting")]
    | join("; ");
