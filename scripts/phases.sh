# shellcheck shell=bash
# Times the phases of scripts/check, test and prove. Sourced after lib.sh, never run.

PHASES=()
FAILED_PHASES=0

# phase NAME COMMAND...: runs the command, and records its result and time. A failure ends neither the script nor, if the
# command is a function, that function.
phase() {
    local started=$SECONDS result=passed
    say "== $1"
    "${@:2}" || { result=FAILED FAILED_PHASES=$((FAILED_PHASES + 1)); }
    PHASES+=("$(phase_row "$1" "$result" $((SECONDS - started)))")
}

phase_row() { printf '%-32s%-8s%3d:%02d\n' "$1" "$2" $(($3 / 60)) $(($3 % 60)); }

# report_phases: prints the table of all phases. Fails if one has failed.
report_phases() {
    local result=passed
    [ "$FAILED_PHASES" -eq 0 ] || result=FAILED
    printf '%s\n' '' "${PHASES[@]}"
    phase_row "all of scripts/${0##*/}" "$result" "$SECONDS"
    [ "$result" = passed ]
}
