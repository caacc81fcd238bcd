# shellcheck shell=bash
# scripts/prove runbooks [PAGE...] [--nodes 3|6]
# scripts/prove runbooks --check
#
# Follows the pages of docs/operations that change a cluster, with the commands of their own code blocks: on three
# nodes, and on six with 'replicas'. Then checks what the page promises, and the logins and logouts from before. See
# docs/internals/reliability.md.
#
#   PAGE      a page such as 'members', or one of its runbooks such as 'members.same_name' (default: all)
#   --nodes   uses only this cluster
#   --check   starts nothing, and fails if a page has code that is neither run nor excluded with a reason
#
# Needs root or user namespaces. Commands, their output and the logs are in .holdfast/runbooks. HOLDFAST_BIN names a
# directory with holdfastd and holdfast. 'upgrade' begins with the holdfastd of the last release: from the
# directory HOLDFAST_RELEASED_BIN, or built from git. 'backup.object_store' needs rclone and SeaweedFS: from PATH, or else
# from conda-forge, with micromamba.
# Exit codes: 0 passed, 1 failed, 2 wrong arguments.

[ "${1:-}" != --check ] || exec "$PYTHON" "$SUITE/main.py" --check

need openssl redis-tools
selected=$("$PYTHON" "$SUITE/main.py" --list "$@")
released=
case $selected in *upgrade.*) released=$(released_programs) ;; esac
if [[ $selected == *backup.object_store* ]]; then
    need_conda rclone
    need_conda weed seaweedfs
fi
launch --apart --programs "$BIN" --released "$released" "$@"
