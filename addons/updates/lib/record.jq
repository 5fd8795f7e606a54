# SPDX-License-Identifier: Apache-2.0
# What an application's releases say of digests. The input has its "releases", the newest one first, and the "histories" of its
# containers. Digests are short here.

include "text";

# The record outlasts the histories, so the add-on writes its digests into the message.
def release_message($digests): "automatic update to " + ($digests | map(short) | unique | join(" "));
def ROLLBACK_MESSAGE: "automatic update has failed";

# Any client can state such a message. Only the user is authenticated, and the add-on runs as root on a host.
def own_message: if .user | test("\\Auid 0( on |\\z)") then .message else "" end;
def is_own: own_message | startswith("automatic update to ");

# Without a restore point, the image has not run.
def is_aborted: .restorePoint.outcome == "aborted";
# Once, it may have been a reboot. Twice, the obstacle is on a host, and another night would only bring another outage.
def stops_in_vain: all(.releases[0, 1]; is_aborted and .restorePoint.stopped != null);
def is_open: .verdict | IN("running", "paused");
def is_users_rollback: .kind == "rollback" and own_message != ROLLBACK_MESSAGE;

# The revisions with which a release has given a container another digest.
def image_changes($histories):
    .number as $number
    | [$histories[]?.revisions | sort_by(.revision) | . as $all | range(1; length) | [$all[. - 1], $all[.]]
       | select(.[1].releaseNumber == $number and (.[1].automatic | not) and .[0].imageDigest != .[1].imageDigest)
       | .[1] | select(.imageDigest)];

def digests($histories):
    [(select(is_own).message | scan("\\b[0-9a-f]{12}\\b")), (image_changes($histories)[].imageDigest | short)] | unique;

# The releases that have not stayed: {digests, culprits}. If no revision is known to have failed by itself, all are culprits.
def failures:
    .histories as $histories
    | [.releases[]? | select(.kind == "rollback").number] as $rollbacks
    | [.releases[]? | select(.kind != "rollback" and (is_aborted | not))
       | select((.verdict | IN("failed", "rolled-back")) or .undoneBy
                or (is_own and (.verdict == "unknown" or (.number + 1 | IN($rollbacks[])))))
       | digests($histories) as $digests
       | [image_changes($histories)[] | select((.state == "failed" or (.failed // []) != []) and (.takenAlong | not))
          | .imageDigest | short]
       | {$digests, culprits: (if . == [] then $digests else unique end)}];
