#!/usr/bin/env bash
# Runs a command and appends a line to FILE: the elapsed, user and system seconds, and the working directory. The CPU times
# include the descendants that their parents waited for.
#
#   hack/cputime.sh FILE COMMAND...
trap : INT TERM # the signal also reaches the command, which may need time to clean up
TIMEFORMAT="%1R %1U %1S ${PWD//%/%%}"
{ time "${@:2}" 2>&3 3>&-; } 3>&2 2>>"$1"
