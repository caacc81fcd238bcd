# Shared by the other scripts: the paths of the repository and of the build, and the packages of the
# operating system that the build and the tests need. Sourced, never run.

ROOT=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)

# HOLDFAST_BUILD_DIR lets several checkouts share one set of built dependencies.
BUILD_DIR=${HOLDFAST_BUILD_DIR:-$ROOT/.build}
BIN=${HOLDFAST_BIN:-$BUILD_DIR/release}

say() { printf '%s\n' "$*" >&2; }

die() {
    say "error: $*"
    exit 1
}

# usage FILE: prints the comment block at the head of a script, which is its help.
usage() { sed -n '2,/^$/s/^# \{0,1\}//p' "$1"; }

# need PACKAGE...: installs those Debian packages of the list that are missing.
need() {
    local package missing=()
    for package in "$@"; do
        dpkg-query -W -f='${Status}' "$package" 2>/dev/null | grep -q 'ok installed' \
            || missing+=("$package")
    done
    [ ${#missing[@]} -eq 0 ] && return 0
    say "installing: ${missing[*]}"
    local as_root=()
    [ "$(id -u)" -eq 0 ] || as_root=(sudo)
    "${as_root[@]}" apt-get update -qq || die "apt-get update failed; is the network up?"
    DEBIAN_FRONTEND=noninteractive "${as_root[@]}" apt-get install -y -qq \
        --no-install-recommends "${missing[@]}" >/dev/null \
        || die "could not install ${missing[*]}"
}

need_toolchain() {
    command -v swift >/dev/null \
        || die "no swift in PATH: install Swift 6.2 or later from https://swift.org/install"
    need liblz4-dev libsqlite3-dev libyaml-dev
}

# build ARGUMENTS OF swift build: builds into BUILD_DIR. SwiftPM before 6.4 gives a package's traits to the compiler in
# the order of a Set, which differs between processes, and then recompiles everything (its issue 10525).
# HOLDFAST_BUILD_FLAGS adds arguments; changing them also recompiles everything.
build() {
    # shellcheck disable=SC2086
    SWIFT_DETERMINISTIC_HASHING=1 swift build --scratch-path "$BUILD_DIR" ${HOLDFAST_BUILD_FLAGS:-} "$@"
}

# build_release ARGUMENTS OF swift build: the programs contain the Swift runtime, so they run on machines without Swift.
# They do not check whether accesses to a variable overlap, which tests do: that saves 5 % of the processor time.
# Generic code is specialized across modules, which saves about a tenth under load.
# They also contain jemalloc, which is faster than the C library's allocator and returns the memory of compacted logs.
build_release() {
    local allocator
    need libjemalloc-dev
    mkdir -p "$BUILD_DIR"
    allocator=$(realpath "$BUILD_DIR")/jemalloc.o
    # As an object file, because Swift hides the symbols of archives. Shared libraries would then keep the C library's
    # malloc, and our free would crash on their pointers.
    ld -r --whole-archive "$(clang -print-file-name=libjemalloc_pic.a)" -o "$allocator" || return
    build -Xswiftc -cross-module-optimization -c release --static-swift-stdlib \
        -Xswiftc -enforce-exclusivity=unchecked -Xlinker "$allocator" "$@"
}

# Names the checkout that the programs in BUILD_DIR were built from, and is as old as that build's start.
BUILT=$BUILD_DIR/holdfast.built

are_binaries_current() {
    [ "$(cat "$BUILT" 2>/dev/null)" = "$ROOT" ] \
        && [ -z "$(find "$ROOT/Package.swift" "$ROOT/Sources" -newer "$BUILT" -print -quit)" ]
}

# need_binaries: builds holdfastd and holdfast if they are missing.
need_binaries() { [ -x "$BIN/holdfastd" ] && [ -x "$BIN/holdfast" ] || build_binaries; }

# need_current_binaries: also builds them if the sources have changed.
need_current_binaries() {
    need_binaries
    [ -n "${HOLDFAST_BIN:-}" ] || are_binaries_current || build_binaries
}

build_binaries() {
    [ -z "${HOLDFAST_BIN:-}" ] || die "HOLDFAST_BIN=$BIN has no holdfastd and holdfast"
    need_toolchain
    say "building holdfastd and holdfast (the first release build takes about ten minutes) ..."
    mkdir -p "$BUILD_DIR"
    echo "$ROOT" >"$BUILT.new"
    (cd "$ROOT" && build_release --product holdfastd && build_release --product holdfast) >&2 \
        && mv "$BUILT.new" "$BUILT"
}

# released_programs: prints the directory with the holdfastd of the last release: HOLDFAST_RELEASED_BIN, or one in
# .build-released, where it is built from git once. Fails if there is none.
released_programs() {
    local commit=dde46be
    local tree=${HOLDFAST_RELEASED_BIN:-$ROOT/.build-released/$commit}
    if [ ! -x "$tree/holdfastd" ]; then
        [ -z "${HOLDFAST_RELEASED_BIN:-}" ] || { say "HOLDFAST_RELEASED_BIN=$tree has no holdfastd"; return 1; }
        git -C "$ROOT" cat-file -e "$commit" 2>/dev/null || { say "the git history lacks commit $commit"; return 1; }
        say "building $commit (the first build takes about ten minutes) ..."
        mkdir -p "$tree" && git -C "$ROOT" archive "$commit" | tar x -C "$tree" \
            && (cd "$tree" && BUILD_DIR=../build build -c release --product holdfastd) >&2 \
            && cp "$tree/../build/release/holdfastd" "$tree/" || return 1
    fi
    realpath "$tree"
}
