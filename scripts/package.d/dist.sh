# shellcheck shell=bash
# Writes the files of dist/. Sourced by scripts/package, which sets CODE, DIST and CACHE.

# shellcheck source=scripts/package.d/manuals.sh
. "$CODE/manuals.sh"

PROGRAMS=(holdfast holdfastd)
DEBIAN=$ROOT/cluster-configs/debian
UNITS=(holdfast.service holdfast-backup.service holdfast-proxy.service)
WORK=$CACHE/work

# write_dist IS_FAST: replaces the files in DIST.
write_dist() {
    umask 022
    export LC_ALL=C.UTF-8
    XZ_LEVEL=6 GZIP_LEVEL=9
    if $1; then XZ_LEVEL=0 GZIP_LEVEL=1; fi
    describe_release
    rm -rf "$WORK"
    mkdir -p "$WORK/dist"
    say "packaging holdfast $VERSION for $ARCH ..."
    collect_programs "$WORK/usr" "$WORK/dbgsym"
    collect_documents "$WORK/usr"
    write_archive
    write_package
    write_symbols
    (cd "$WORK/dist" && sha256sum -- holdfast* >SHA256SUMS)
    mkdir -p "$DIST"
    rm -f "$DIST"/holdfast[-_]*.{deb,tar.gz}
    mv "$WORK"/dist/* "$DIST"
    rm -rf "$WORK"
    print_sizes
}

# Sets VERSION, ARCH, MAINTAINER and SOURCE_DATE_EPOCH, which dpkg-deb reads too.
describe_release() {
    VERSION=$("$BIN/holdfastd" --version)
    [ "$("$BIN/holdfast" --version)" = "$VERSION" ] || die "the two programs in $BIN have different versions; build both again"
    ARCH=$(dpkg --print-architecture)
    if [ -n "${DEBFULLNAME:-}" ] && [ -n "${DEBEMAIL:-}" ]; then
        MAINTAINER="$DEBFULLNAME <$DEBEMAIL>"
    else
        MAINTAINER=$(git -C "$ROOT" log -1 --format='%an <%ae>') \
            || die "no git history names a maintainer; set DEBFULLNAME and DEBEMAIL"
    fi
    : "${SOURCE_DATE_EPOCH:=$(git -C "$ROOT" log -1 --format=%ct 2>/dev/null || stat -c %Y "$ROOT/CHANGELOG.md")}"
    export SOURCE_DATE_EPOCH
}

# fill TEMPLATE [NAME=VALUE...]: prints the template with each @NAME@ replaced.
fill() {
    local text pair
    text=$(<"$1")
    for pair in "VERSION=$VERSION" "ARCH=$ARCH" "MAINTAINER=$MAINTAINER" "${@:2}"; do
        text=${text//"@${pair%%=*}@"/"${pair#*=}"}
    done
    printf '%s\n' "$text"
}

# collect_programs PREFIX SYMBOLS: stores the stripped programs, and their symbols where gdb looks for a build id.
collect_programs() {
    local program id symbols
    BUILD_IDS=()
    mkdir -p "$1/bin"
    for program in "${PROGRAMS[@]}"; do
        id=$(readelf --notes "$BIN/$program" | sed -n 's/.*Build ID: //p')
        [ -n "$id" ] || die "$BIN/$program has no build id; link it with --build-id"
        BUILD_IDS+=("$id")
        symbols=$2/usr/lib/debug/.build-id/${id:0:2}/${id:2}.debug
        mkdir -p "${symbols%/*}"
        objcopy --only-keep-debug "$BIN/$program" "$symbols"
        chmod 644 "$symbols"
        strip --remove-section=.comment -o "$1/bin/$program" "$BIN/$program"
        chmod 755 "$1/bin/$program"
    done
}

# collect_documents PREFIX: stores the licenses, the docs, the manual pages and the completions.
collect_documents() {
    local program docs=$1/share/doc/holdfast
    mkdir -p "$docs" "$1"/share/{man/man1,bash-completion/completions,zsh/site-functions,fish/vendor_completions.d}
    python3 "$CODE/licenses.py" "$BUILD_DIR" "${PROGRAMS[@]/#/$BIN/}" >"$docs/copyright"
    # Without the keys, passwords and data that the manual lets people create beside these files.
    tar -C "$ROOT" --create --dereference --mode u=rwX,go=rX --exclude 'cluster-configs/keys*' --exclude 'cluster-configs/*/keys*' \
        --exclude '*.pem' --exclude '*.password' --exclude '.*' --exclude __pycache__ \
        README.md SECURITY.md CHANGELOG.md CONTRIBUTING.md LICENSE docs cluster-configs | tar -C "$docs" --extract --no-same-owner
    write_manuals "$1/share/man/man1"
    for program in "${PROGRAMS[@]}"; do
        "$BIN/$program" --generate-completion-script bash | sed '1{/^#!/d}' >"$1/share/bash-completion/completions/$program"
        "$BIN/$program" --generate-completion-script zsh >"$1/share/zsh/site-functions/_$program"
        "$BIN/$program" --generate-completion-script fish >"$1/share/fish/vendor_completions.d/$program.fish"
    done
}

# The archive has the layout of /usr/local.
write_archive() {
    local name=holdfast-$VERSION-linux-$ARCH
    local tree=$WORK/$name unit
    cp -al "$WORK/usr" "$tree"
    install -m 644 "$ROOT/LICENSE" "$tree/share/doc/holdfast"
    mkdir -p "$tree/lib/systemd/system"
    for unit in "${UNITS[@]}"; do
        sed 's|/usr/|/usr/local/|g' "$DEBIAN/$unit" >"$tree/lib/systemd/system/$unit"
    done
    tar -C "$WORK" --create --sort=name --owner=0 --group=0 --numeric-owner --mtime="@$SOURCE_DATE_EPOCH" "$name" \
        | gzip -n "-$GZIP_LEVEL" >"$WORK/dist/$name.tar.gz"
}

write_package() {
    local tree=$WORK/debian/holdfast libraries
    mkdir -p "$tree/DEBIAN"
    mv "$WORK/usr" "$tree"
    mv "$tree"/usr/share/zsh/{site-functions,vendor-completions}
    install -D -m 644 -t "$tree/lib/systemd/system" "${UNITS[@]/#/$DEBIAN/}"
    install -D -m 644 "$DEBIAN/needrestart.conf" "$tree/etc/needrestart/conf.d/holdfast.conf"
    install -D -m 644 "$DEBIAN/lintian-overrides" "$tree/usr/share/lintian/overrides/holdfast"
    install -m 755 "$DEBIAN"/{postinst,prerm,postrm} "$tree/DEBIAN"
    install -m 644 "$DEBIAN/conffiles" "$tree/DEBIAN"
    fill "$DEBIAN/changelog" "DATE=$(date -uR -d "@$SOURCE_DATE_EPOCH")" | gzip -9n >"$tree/usr/share/doc/holdfast/changelog.gz"
    # dpkg-shlibdeps insists on the control file of a source package, but needs nothing from it.
    : >"$WORK/debian/control"
    libraries=$(cd "$WORK" && dpkg-shlibdeps -O --warnings=0 "${PROGRAMS[@]/#/$tree/usr/bin/}")
    write_deb holdfast "$tree" "$DEBIAN/control" "LIBRARIES=${libraries#shlibs:Depends=}"
}

write_symbols() {
    mkdir -p "$WORK"/dbgsym/{DEBIAN,usr/share/doc}
    ln -s holdfast "$WORK/dbgsym/usr/share/doc/holdfast-dbgsym"
    write_deb holdfast-dbgsym "$WORK/dbgsym" "$DEBIAN/control-dbgsym" "BUILD_IDS=${BUILD_IDS[*]}"
}

# write_deb NAME TREE CONTROL_TEMPLATE [NAME=VALUE...]
write_deb() {
    local kibibytes
    kibibytes=$(find "$2" -type f -printf '%s\n' | awk '{ sum += int(($1 + 1023) / 1024) } END { print sum }')
    fill "$3" "SIZE=$kibibytes" "${@:4}" >"$2/DEBIAN/control"
    (cd "$2" && find . -type f -not -path './DEBIAN/*' -not -path './etc/*' -printf '%P\0' | sort -z | xargs -0 md5sum) \
        >"$2/DEBIAN/md5sums"
    dpkg-deb --root-owner-group -Zxz "-z$XZ_LEVEL" --build "$2" "$WORK/dist/$1_${VERSION}_$ARCH.deb" >/dev/null
}

print_sizes() {
    local file bytes
    while read -r _ file; do
        bytes=$(stat -c %s "$DIST/$file")
        printf '%3d.%d MB  dist/%s\n' $((bytes / 1000000)) $((bytes / 100000 % 10)) "$file"
    done <"$DIST/SHA256SUMS"
}
