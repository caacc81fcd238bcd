#!/usr/bin/env bash
# scripts/prove runbooks [PAGE...] [--nodes 3|6]
# scripts/prove runbooks --check
#
# Follows the pages of docs/operations that change a cluster, with the commands of their own code blocks: on three
# nodes, and on six with 'replicas'. Then checks what the page promises, and the logins and logouts from before. See
# docs/internals/reliability.md.
#
#   PAGE      a page such as 'replace', or one of its runbooks such as 'replace.same_name' (default: all)
#   --nodes   uses only this cluster
#   --check   starts nothing, and fails if a page has code that is neither run nor excluded with a reason
#
# Needs root or user namespaces. Commands, their output and the logs are in .holdfast/runbooks. HOLDFAST_BIN names a
# directory with holdfastd and holdfast. 'upgrade' and 'fatal-entry' begin with the holdfastd of release 0.2.0: from the
# directory HOLDFAST_RELEASED_BIN, or built from git. 'backup.object_store' needs rclone and SeaweedFS: from PATH, or else
# from conda-forge, with micromamba.
# Exit codes: 0 passed, 1 failed, 2 wrong arguments.

set -euo pipefail
# shellcheck source=scripts/lib.sh
. "$(dirname "$0")/lib.sh"

export PYTHONDONTWRITEBYTECODE=1 PYTHONPATH=$ROOT/scripts
MAIN=$ROOT/Tests/EndToEnd/runbooks/main.py
case "${1:-}" in
    -h | --help) usage "$0"; exit 0 ;;
    --check) exec python3 "$MAIN" --check ;;
esac

need iproute2 openssl python3 redis-tools
selected=$(python3 "$MAIN" --list "$@")
need_current_binaries
released=
case $selected in *upgrade.* | *fatal-entry.*) released=$(HOLDFAST_RELEASE=e0f48ce released_programs) ;; esac
if [[ $selected == *backup.object_store* ]]; then
    store=$(realpath -m "$BUILD_DIR/object-store")
    PATH=$PATH:$store/bin
    if ! command -v rclone >/dev/null || ! command -v weed >/dev/null; then
        command -v micromamba >/dev/null || die "install rclone and SeaweedFS, or micromamba, which gets them from conda-forge"
        say "installing: rclone seaweedfs"
        micromamba create -y -q -p "$store" -c conda-forge rclone seaweedfs >/dev/null || die "could not install them"
    fi
fi

# The pages' ports and the small disks exist only in these namespaces, and all processes end with them.
apart=(unshare --net --mount-proc --pid --kill-child)
[ "$(id -u)" -eq 0 ] || apart+=(--map-root-user)
exec "${apart[@]}" sh -c 'ip link set lo up && exec "$@"' sh python3 "$MAIN" --programs "$BIN" --released "$released" "$@"
