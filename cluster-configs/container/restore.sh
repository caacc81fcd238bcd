#!/usr/bin/env bash
# docker compose run --rm restore [BACKUP] [--end-all | --keep-sessions]
#
# Replaces the data of the three nodes of compose.yaml by the volume 'backups', or by a file or folder in it.
# If it is interrupted, run it again. See docs/operations/containers.md.

set -euo pipefail
shopt -s dotglob nullglob
die() { echo "error: $*" >&2; exit 1; }

backup=/var/backups/holdfast
case ${1:--} in -*) ;; *) backup+=/$1; shift ;; esac
for node in n1 n2 n3; do
    ! timeout 2 getent hosts "$node." >/dev/null || die "$node runs; first run 'docker compose stop n1 n2 n3'"
done
cd /var/backups/holdfast

# A restored cluster needs a new id. It keeps the certificate authority.
old=/etc/holdfast/holdfast.yaml new=/etc/holdfast/restored.yaml
sed "s/^cluster-id:.*/cluster-id: $(cat /proc/sys/kernel/random/uuid)/" $old >$new
grep -q ^authority-id: $old || sed -n 's/^cluster-id:/authority-id:/p' $old >>$new
for node in n1 n2 n3; do
    [ -w /mnt/$node ] || die "the volume $node is new; remove it, and run 'docker compose create n1 n2 n3' first"
    rm -rf /mnt/$node/restoring
    holdfast restore "$backup" "$@" --config $new --node $node --data /mnt/$node/restoring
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
sync
echo "Done. The earlier data is in $aside of the volume 'backups': delete them later."
