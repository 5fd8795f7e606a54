#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
# bash completion for fleetctl(1). Commands and options come from fleetctl's own help, names of units, machines and settings
# from the cluster; nothing is said if it cannot be reached.

_fleetctl_commands() {
    fleetctl help 2>/dev/null | sed -n '/^COMMANDS:/,/^$/s/^\t\([a-z][a-z-]*\) .*/\1/p'
}

# The options of a command, and those of all; one with a value ends in '='.
_fleetctl_options() {
    fleetctl help "$1" 2>/dev/null | sed -n 's/^\t\(-[a-zA-Z], \)\{0,1\}\(--[a-z-]*=\{0,1\}\).*/\2/p'
}

# What a command's arguments are: "[MACHINE|UNIT] [COMMAND...]".
_fleetctl_arguments() {
    fleetctl help "$1" 2>/dev/null | sed -n '/^USAGE:/,/^$/s/^\tfleetctl [a-z-]* \[OPTION\.\.\.\] \(.*\)/\1/p'
}

# The words that a command's --output can have.
_fleetctl_formats() {
    fleetctl help "$1" 2>/dev/null |
        awk '/--output=FORMAT/ { on = 1; sub(/.*=FORMAT +/, "") } on && /^\t-/ { exit } on' |
        tr -s ',\t\n ' '\n' | grep -vx or
}

# The names in a listing, one a line. Others have chosen them: a name that a shell would obey, or a command take for an
# option, is left out.
_fleetctl_names() {
    fleetctl --request-timeout=2 "$@" --no-legend 2>/dev/null | tr -s '\t ' '\n\n' |
        LC_ALL=C grep -x '[A-Za-z0-9._:@\\][A-Za-z0-9._:@\\-]*'
}

# Those names of the input that begin with $1, as a shell takes them ("a\\x2db"), each between $2 and $3. This is not
# "compgen -W", which expands what it is given: it would run "$(...)".
_fleetctl_match() {
    local name quoted
    while IFS= read -r name; do
        printf -v quoted %q "$name"
        [[ $name == "$1"* || $quoted == "$1"* ]] && printf '%s\n' "$2$quoted$3"
    done
}

_fleetctl_units() {
    _fleetctl_names list-unit-files --fields=unit | _fleetctl_match "$@"
}

_fleetctl_applications() {
    _fleetctl_names list-applications --fields=name | sed 's|$|/|' | _fleetctl_match "$@"
}

_fleetctl_machines() {
    _fleetctl_names list-machines --full --fields=machine,hostname | _fleetctl_match "$@"
}

# Each with the "=" behind which its value stands.
_fleetctl_settings() {
    _fleetctl_names list-settings --fields=name | _fleetctl_match "$1" '' =
}

# The labels that units have, without those that a shell would obey.
_fleetctl_labels() {
    fleetctl --request-timeout=2 list-unit-files --no-legend --fields=labels 2>/dev/null | tr -s '\t ,' '\n\n\n' |
        LC_ALL=C grep -x '[A-Za-z0-9][A-Za-z0-9._/-]*=[A-Za-z0-9._:/-]*' | sort -u | _fleetctl_match "$@"
}

# The candidates for "OPTION=" of a command, each with "OPTION=" before it.
_fleetctl_value() {
    local option=${2%%=*} value=${2#*=}
    case $option in
        --output) compgen -P "$option=" -W "$(_fleetctl_formats "$1")" -- "$value" ;;
        --machine | --replace) _fleetctl_machines "$value" "$option=" ;;
        --unit) _fleetctl_units "$value" "$option=" ;;
        --label) _fleetctl_labels "$value" "$option=" ;;
        --signal) compgen -P "$option=" -A signal -- "$value" ;;
        --priority) compgen -P "$option=" -W "emerg alert crit err warning notice info debug" -- "$value" ;;
        --kill-whom) compgen -P "$option=" -W "main control all" -- "$value" ;;
        --tunnel) compgen -P "$option=" -A hostname -- "$value" ;;
        --*-file | --package) compgen -P "$option=" -f -- "$value" ;;
    esac
}

_fleetctl() {
    local line=${COMP_LINE:0:COMP_POINT} command='' word i commands arguments
    local cur=${line##*[[:space:]]} prev=${COMP_WORDS[COMP_CWORD - 1]}

    COMPREPLY=()
    commands=$(_fleetctl_commands)
    for ((i = 1; i < COMP_CWORD; i++)); do
        word=${COMP_WORDS[i]}
        if [[ " ${commands//$'\n'/ } " == *" $word "* ]]; then
            command=$word
            break
        fi
    done
    if [[ $cur == --*=* ]]; then
        mapfile -t COMPREPLY < <(_fleetctl_value "${command:-version}" "$cur")
    elif [[ $prev == -o ]]; then
        mapfile -t COMPREPLY < <(compgen -W "$(_fleetctl_formats "${command:-version}")" -- "$cur")
    elif [[ $prev == -u ]]; then
        mapfile -t COMPREPLY < <(_fleetctl_units "$cur")
    elif [[ $cur == -* ]]; then
        mapfile -t COMPREPLY < <(compgen -W "$(_fleetctl_options "${command:-version}")" -- "$cur")
        [[ ${COMPREPLY[0]-} == *= ]] && compopt -o nospace
    elif [[ -z $command || $command == help ]]; then
        mapfile -t COMPREPLY < <(compgen -W "$commands" -- "$cur")
    else
        arguments=$(_fleetctl_arguments "$command")
        [[ $arguments == *UNIT* ]] && mapfile -t COMPREPLY < <(_fleetctl_units "$cur")
        [[ $arguments == *APP/* ]] &&
            mapfile -t -O "${#COMPREPLY[@]}" COMPREPLY < <(_fleetctl_applications "$cur")
        [[ $arguments == *MACHINE* ]] &&
            mapfile -t -O "${#COMPREPLY[@]}" COMPREPLY < <(_fleetctl_machines "$cur")
        if [[ $arguments == *NAME=VALUE* ]]; then
            mapfile -t COMPREPLY < <(_fleetctl_settings "$cur")
            compopt -o nospace
        fi
        case $command in
            setup) mapfile -t COMPREPLY < <(compgen -P "${cur%"${cur##*@}"}" -A hostname -- "${cur##*@}") ;;
            apply | diff | submit | load | start | verify | convert | fd-forward)
                mapfile -t -O "${#COMPREPLY[@]}" COMPREPLY < <(compgen -f -- "$cur") ;;
        esac
    fi
    # readline breaks words at these, and replaces only what is behind the last of them.
    word=${cur%"${cur##*[@:=]}"}
    COMPREPLY=("${COMPREPLY[@]#"$word"}")
}

complete -F _fleetctl fleetctl
