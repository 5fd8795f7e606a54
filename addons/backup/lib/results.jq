# SPDX-License-Identifier: Apache-2.0
# What save-now prints, as lines of an outcome (saved, failed or note) and a text.

def notice_key: .name + " " + .topic;

# The input is the result of "fleetctl list-notices" after the backup, and $earlier that before it.
def results($earlier):
    ($earlier | INDEX(notice_key)) as $before
    | .[] | (if .topic == "backup.cluster" then "The cluster" elif .topic == "backup.dumps" then "The set of dumps of \(.name)"
             else .name end) as $what
    | if .topic | IN("backup", "backup.cluster", "backup.dumps") | not then
          select((.topic | startswith("backup.")) and .state != "good") | "note WARNING: \(.name): \(.text)"
      elif .state == "error" then "failed \($what) was not saved: \(.text | ltrimstr("it was not saved: "))"
      elif .lastGood == $before[notice_key].lastGood then "failed \($what) was not saved: its machine has reported no new snapshot"
      else "saved \($what) is saved"
      end;

def missing_dumps($servers):
    ([$servers[] | select(.isSaved).unit] - [.[] | select(.topic == "backup.dumps").name])[]
    | "failed The set of dumps of \(.) was not saved: no voter has taken a backup";
