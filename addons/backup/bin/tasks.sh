# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# A task saves one snapshot. Tasks run one after the other, but the next one starts beside a slow one. Each further slow task
# gets four times as long, which limits the number of processes.
HEAD_START_SEC=5
TASKS=$RUNTIME_DIRECTORY/tasks # A file for each running task, with its topic and units.
DURATIONS=${CACHE_DIRECTORY:-$RUNTIME_DIRECTORY}/durations
declare -A task_pids=()
shopt -s nullglob
mkdir -p "$TASKS"

# This is only a hint, so a full disk is no failure.
note_duration()
{
    { mkdir -p "$DURATIONS" && echo "$2" >"$DURATIONS/$1"; } 2>/dev/null || true
}

# Sorts lines that begin with names of tasks. A quick task then needs no disk space beside the copy of a slow one.
quickest_first()
{
    local name rest
    while read -r name rest; do
        echo "$(cat "$DURATIONS/$name" 2>/dev/null || echo $HEAD_START_SEC) $name $rest"
    done | sort -sn | cut -d ' ' -f 2-
}

run_task()
{
    local began=$SECONDS
    note_duration "$1" 999999
    (status=0; "${@:2}"; exit $status) &
    wait $! || : >"$TASKS.failed"
    note_duration "$1" $((SECONDS - began))
    rm "$TASKS/$1"
}

# await_task NAME SECONDS fails if the task still runs then.
await_task()
{
    [ ! -e "$TASKS/$1" ] || timeout "$2" tail --pid="${task_pids[$1]}" --sleep-interval=0.1 -f /dev/null
}

# start_task NAME TOPIC UNITS COMMAND... runs the command, unless that task still runs. The command fails by its exit, or by
# setting "status".
start_task()
{
    local others=("$TASKS"/*)
    [ ! -e "$TASKS/$1" ] || return 0
    echo "$2 $3" >"$TASKS/$1"
    run_task "$1" "${@:4}" &
    task_pids[$1]=$!
    await_task "$1" $((HEAD_START_SEC * 4 ** ${#others[@]})) || echo "$1 is still being saved" >&2
}

# Prints the seconds until backup-data.timer is due, or nothing.
time_to_next_backup()
{
    local times next
    systemctl --quiet is-active backup-data.timer 2>/dev/null || return 0
    mapfile -t times < <(systemctl show --value -p TimersCalendar backup-data.timer | sed -n 's/^{ OnCalendar=\(.*\) ; .*/\1/p')
    next=$(systemd-analyze calendar "${times[@]}" 2>/dev/null | awk '/Next elapse:/ && NF > 4 { print $4, $5 }' | sort | sed 1q) || true
    [ -z "$next" ] || echo $(($(date -d "$next" +%s) - EPOCHSECONDS + 1))
}

# Waits for all tasks. A timer does not start a service that runs. So while the present tasks last, this calls the command $1
# at the timer's times.
finish_tasks()
{
    local path name seconds
    local -A pids=()
    for path in "$TASKS"/*; do pids[${path##*/}]=${task_pids[${path##*/}]}; done
    for name in "${!pids[@]}"; do
        while [ "${task_pids[$name]}" = "${pids[$name]}" ] && seconds=$(time_to_next_backup) && ((${seconds:-0} > 0)) &&
            ! await_task "$name" "$seconds"; do
            "$1"
        done
    done
    wait
    [ ! -e "$TASKS.failed" ] || status=1
}
