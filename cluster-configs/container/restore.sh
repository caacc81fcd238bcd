#!/usr/bin/env bash
# docker compose run --rm restore [BACKUP] [--end-all]
#
# Replaces the data of the three nodes of compose.yaml by a file of the volume 'backups', by default the newest. The
# sessions in the list of logouts stay ended. If it is interrupted, run it again. See docs/operations/containers.md.

set -euo pipefail
shopt -s dotglob nullglob
die() { echo "error: $*" >&2; exit 1; }

backup='' ending=()
for argument in "$@"; do
    case $argument in
        --end-all) ending=(--end-all) ;;
        -*) die "unknown argument '$argument'; give a backup's name, or --end-all" ;;
        *) backup=$argument ;;
    esac
done
for service in n1 n2 n3 logouts backup; do
    ! timeout 2 getent hosts "$service." >/dev/null || die "$service runs; first run 'docker compose stop'"
done

cd /var/backups/holdfast
[ -n "$backup" ] || for file in holdfast-*Z.hfbk; do [ "$backup" -nt "$file" ] || backup=$file; done
[ -n "$backup" ] || die "the volume 'backups' has no backup"
if [ ${#ending[@]} -eq 0 ]; then
    for file in holdfast-logouts-*.txt; do ending+=(--revoked "$file"); done
    [ ${#ending[@]} -gt 0 ] || die "there is no list of logouts, so pass --end-all"
fi

# A restored cluster needs a new id. It keeps the certificate authority.
old=/etc/holdfast/holdfast.yaml new=/etc/holdfast/restored.yaml
sed "s/^cluster-id:.*/cluster-id: $(cat /proc/sys/kernel/random/uuid)/" $old >$new
grep -q ^authority-id: $old || sed -n 's/^cluster-id:/authority-id:/p' $old >>$new
for node in n1 n2 n3; do
    [ -w /mnt/$node ] || die "the volume $node is new; remove it, and run 'docker compose create n1 n2 n3' first"
    rm -rf /mnt/$node/restoring
    holdfast restore "$backup" "${ending[@]}" --config $new --node $node --data /mnt/$node/restoring
done

aside=before-restore-$(date -u +%Y%m%dT%H%M%SZ)
for node in n1 n2 n3; do
    mkdir -p "$aside/$node"
    find /mnt/$node -mindepth 1 -maxdepth 1 ! -name restoring -exec mv -t "$aside/$node" {} +
    mv /mnt/$node/restoring/* /mnt/$node
    rmdir /mnt/$node/restoring
done
sync
cp $old "$aside"
mv $new $old
find . -maxdepth 1 -name 'holdfast-*' -exec mv -t "$aside" {} +
sync
echo "Done. The earlier files are in $aside of the volume 'backups': delete them later."
