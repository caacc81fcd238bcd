#!/bin/sh
# Writes the list of logouts as the user 'logouts', whose password only this process knows. Ends once a day and begins a
# new file, so that 'holdfast backup --keep' can delete those that no backup needs.
trap exit TERM
cd /var/backups/holdfast || exit
until HOLDFAST_PASSWORD=$(holdfast users add logouts --role operator --quiet 2>/dev/null ||
    holdfast users password logouts --quiet); do sleep 2; done
export HOLDFAST_USER=logouts HOLDFAST_PASSWORD
exec timeout 1d holdfast session events --handles --all --cursor holdfast-logouts.cursor >>"holdfast-logouts-$(date -u +%F).txt"
