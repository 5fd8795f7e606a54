# SPDX-License-Identifier: Apache-2.0
# The units with a dump program, and the names of their databases.

def is_server: (.labels["backup.run"] or .labels["backup.exec"]) and (.unit | endswith("@.service") | not);

# The dumps of a server stand for the directories of the units in "replaced".
def servers($files; $data; $applications):
    [$files[] | select(is_server) | .unit as $unit
     | (first($applications[] | select(any(.units[]; . == $unit))) // {name: "", units: [$unit]}) as $application
     | {unit, application: $application.name, units: $application.units,
        prefixes: (.labels["backup.credentials"] // "" | split(" ") - [""]),
        replaced: [select(.labels["backup.replaces"] == "replicated") | $data[]
                   | select(.replicated and (.name | IN($application.units[]))).name]}
       + if .labels["backup.run"] then {how: "run", program: .labels["backup.run"], isStarted: true}
         else {how: "exec", program: .labels["backup.exec"], isStarted: (.dstate == "launched")} end
     | .replaced as $replaced
     | .isStarted = (.isStarted and ($replaced == [] or any($files[]; (.unit | IN($replaced[])) and .dstate == "launched")))];

# One voter saves all dumps. The result is null if no voter takes backups.
def dumping_machine($members; $machines; $states):
    [$members[] | select(.role == "voter").machine | . as $id
     | select(any($machines[]; .machine == $id and .state == "ready"))
     | select(["backup-data.service", "backup-data.timer"] - [$states[] | select(.machine == $id).unit] == [])] | min;

def is_database_name: test("\\A[A-Za-z0-9_%][A-Za-z0-9_%.~-]{0,199}\\z");

# The name of a database that the restore $id makes beside this one. It has at most 63 characters.
def beside($word; $id):
    (if test("^[A-Za-z0-9_-]{1,39}$") then .
     else "\(gsub("[^A-Za-z0-9]"; "_")[:29])_\(reduce explode[] as $code (0; (. * 131 + $code) % 999999937))" end)
    + "_\($word)_\($id)";

def is_staged: test("_restoring_[0-9]{13}$");
def is_ordinary: is_staged or test("_before_[0-9]{13}$") | not;
