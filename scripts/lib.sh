# Shared by the other scripts: the paths of the repository and of the build, and the packages of the
# operating system that the build and the tests need. Sourced, never run.

ROOT=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)

# HOLDFAST_BUILD_DIR lets several checkouts share one set of built dependencies.
BUILD_DIR=$(realpath -ms "${HOLDFAST_BUILD_DIR:-$ROOT/.build}")
BIN=${HOLDFAST_BIN:-$BUILD_DIR/release}
TEST_BIN=$BUILD_DIR/debug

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

# need_conda PROGRAM [PACKAGE]: puts a program that Debian lacks into PATH.
need_conda() {
    PATH=$PATH:$BUILD_DIR/conda-$1/bin
    command -v "$1" >/dev/null || install_conda "$BUILD_DIR/conda-$1" "${2:-$1}"
}

# install_conda DIR PACKAGE
install_conda() {
    command -v micromamba >/dev/null || die "$2 is missing: install micromamba, which gets it from conda-forge"
    say "installing: $2"
    micromamba create -y -q -p "$1" -c conda-forge "$2" >/dev/null || die "could not install $2"
}

need_toolchain() {
    command -v swift >/dev/null \
        || die "no swift in PATH: install Swift 6.2 or later from https://swift.org/install"
    need liblua5.4-dev liblz4-dev libsqlite3-dev libyaml-dev
}

# build ARGUMENTS OF swift build: builds into BUILD_DIR. SwiftPM before 6.4 gives a package's traits to the compiler in
# the order of a Set, which differs between processes, and then recompiles everything (its issue 10525).
# HOLDFAST_BUILD_FLAGS adds arguments; changing them also recompiles everything.
build() {
    # shellcheck disable=SC2086
    SWIFT_DETERMINISTIC_HASHING=1 swift build --scratch-path "$BUILD_DIR" ${HOLDFAST_BUILD_FLAGS:-} "$@"
}

# build_debug ARGUMENTS OF swift build: without debug information, and with precompiled headers. Each of BoringSSL's 500
# files would otherwise parse these, which takes nearly half of their time. A whole Swift module is compiled sooner than
# its files in batches.
build_debug() {
    local headers=$BUILD_DIR/standard
    printf '#include <%s>\n' algorithm array atomic iterator limits memory new optional string string_view \
        type_traits utility variant | write_if_changed "$headers.h"
    clang -x c++-header -std=c++17 -O0 -fblocks -fPIC -fpch-instantiate-templates -Xclang -fno-pch-timestamp \
        "$headers.h" -o - | write_if_changed "$headers.pch" || return
    build -debug-info-format none -Xcxx -include-pch -Xcxx "$headers.pch" \
        -Xswiftc -wmo -Xswiftc -disable-batch-mode -Xswiftc -num-threads -Xswiftc 2 "$@"
}

# build_tests [TARGET...]: builds these test targets and programs, by default all. All choices share their compiled modules.
build_tests() {
    need_toolchain
    mkdir -p "$BUILD_DIR"
    export HOLDFAST_TEST=${*:-1}
    say "building (the first build takes minutes); log: $BUILD_DIR/tests.log"
    quietly "$BUILD_DIR/tests.log" build_debug --package-path "$ROOT" --build-tests || return
    grep -E '^/.*: warning: ' "$BUILD_DIR/tests.log" | sort -u >&2 || true
}

LEVELS=$ROOT/Tests/ClusterTests/levels.txt

# cluster_tests PATTERN: prints the filter for the cluster tests of the proofs whose names match. It also matches
# a whole suite's own name: else the runner checks the programs of a suite whose tests are all skipped.
cluster_tests() {
    awk -v name="^($1)$" '!/^#/ && $2 ~ name { sub("/$", "(/|$)", $1); print "^ClusterTests[.]" $1 }' "$LEVELS" | paste -sd '|'
}

# build_release ARGUMENTS OF swift build: the programs contain the Swift runtime, so they run on machines without Swift.
# They do not check whether accesses to a variable overlap, which tests do: that saves 5 % of the processor time.
# Generic code is specialized across modules, which saves about a tenth under load.
# They also contain jemalloc, which is faster than the C library's allocator and returns the memory of compacted logs.
# The client's traits are off: no program uses them.
build_release() {
    local parts frontend=()
    need libjemalloc-dev
    mkdir -p "$BUILD_DIR/parts"
    parts=$(realpath "$BUILD_DIR/parts")
    # As an object file, because Swift hides the symbols of archives. Shared libraries would then keep the C library's
    # malloc, and our free would crash on their pointers.
    ld -r --whole-archive "$(clang -print-file-name=libjemalloc_pic.a)" -o "$parts/jemalloc.o" || return
    # The linker finds these before the shared libraries, which the machines of a cluster may not have.
    ln -sf "$(clang -print-file-name=libyaml.a)" "$(clang -print-file-name=liblua5.4.a)" "$parts/" || return
    if install_frontend "$parts" >"$parts/frontend.log" 2>&1; then
        frontend=(-Xswiftc -driver-use-frontend-path -Xswiftc "$parts/bin/swift-frontend")
    else
        say "warning: this toolchain refuses scripts/swift-frontend, so the build takes longer; see $parts/frontend.log"
    fi
    build -Xswiftc -cross-module-optimization -c release --static-swift-stdlib --disable-default-traits \
        -Xswiftc -enforce-exclusivity=unchecked -Xlinker "$parts/jemalloc.o" -Xswiftc "-L$parts" "${frontend[@]}" "$@"
}

# toolchain_programs: prints the directory of the compiler. The swiftc in PATH may be a link or a proxy.
toolchain_programs() { swiftc -driver-print-jobs -typecheck - </dev/null | sed -n '1s|/swift-frontend -frontend .*||p'; }

# install_frontend DIR: puts scripts/swift-frontend into DIR/bin, and fails unless it can build a program. The driver
# looks for the toolchain's libraries beside that directory.
install_frontend() {
    local real
    real=$(toolchain_programs)
    [ -d "$real" ] && install -D "$ROOT/scripts/swift-frontend" "$1/bin/swift-frontend" \
        && ln -sfn "$real" "$1/bin/real" && ln -sfn "$real/../lib" "$1/lib" \
        && swiftc -driver-use-frontend-path "$1/bin/swift-frontend" -static-stdlib - -o "$1/probe" <<<'print(1)'
}

# write_if_changed FILE: writes standard input to FILE. An unchanged file keeps its time, so nothing is compiled again.
write_if_changed() {
    cat >"$1.new" && [ -s "$1.new" ] || return
    if cmp -s "$1.new" "$1"; then rm "$1.new"; else mv "$1.new" "$1"; fi
}

# quietly LOG COMMAND...: runs a build with its output in LOG. Shows its progress, and the errors if it fails.
quietly() {
    local log=$1 started=$SECONDS ticker status=0
    shift
    : >"$log"
    show_progress "$log" >&2 &
    ticker=$!
    "$@" >>"$log" 2>&1 || status=$?
    kill "$ticker" && wait "$ticker" || true
    [ ! -t 2 ] || printf '\r\033[K' >&2
    if [ "$status" -eq 0 ]; then
        say "built in $(((SECONDS - started) / 60)) min $(((SECONDS - started) % 60)) s"
    else
        { grep -E '(^|: )(fatal )?error' "$log" || tail -n 5 "$log"; } | awk '!seen[$0]++ && ++count <= 20' >&2
        say "error: the build failed; its log: $log"
    fi
    return "$status"
}

# show_progress LOG: rewrites one line on a terminal, and otherwise prints one each minute. Also ends if the script is killed.
show_progress() {
    local seconds=0 started=$SECONDS shown=0 format='%d:%02d  %.60s\n' every=60
    [ ! -t 1 ] || format='\r%d:%02d  %.60s\033[K' every=1
    while sleep 1 >/dev/null 2>&1 && kill -0 $$ 2>/dev/null; do
        seconds=$((SECONDS - started))
        [ $((seconds / every)) -gt "$shown" ] || continue
        shown=$((seconds / every))
        # shellcheck disable=SC2059
        printf "$format" $((seconds / 60)) $((seconds % 60)) \
            "$(grep -E '^(\[.*\] (Compiling|Linking)|Fetching|Computing)' "$1" | tail -n 1)"
    done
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

# use_test_binaries: builds holdfastd and holdfast as scripts/test does, which then compiles only the rest.
use_test_binaries() {
    [ -z "${HOLDFAST_BIN:-}" ] || return 0
    BIN=$TEST_BIN
    build_tests holdfast holdfastd
}

build_binaries() {
    [ -z "${HOLDFAST_BIN:-}" ] || die "HOLDFAST_BIN=$BIN has no holdfastd and holdfast"
    need_toolchain
    need libjemalloc-dev
    say "building holdfastd and holdfast (the first build takes minutes); log: $BUILD_DIR/build.log"
    mkdir -p "$BUILD_DIR"
    echo "$ROOT" >"$BUILT.new"
    (cd "$ROOT" && HOLDFAST_PROGRAMS=1 quietly "$BUILD_DIR/build.log" build_release) && mv "$BUILT.new" "$BUILT"
}

# test_program NAME: prints the path of the simulator or the checker: in HOLDFAST_BIN, or else in a release build of its own.
test_program() {
    local folder=${HOLDFAST_SIMULATE_DIR:-$ROOT/.build-simulate}
    if [ -n "${HOLDFAST_BIN:-}" ] && [ -x "$BIN/$1" ]; then realpath "$BIN/$1"; return; fi
    say "building $1 (the first build takes minutes) ..."
    mkdir -p "$folder"
    HOLDFAST_PURE=1 BUILD_DIR=$folder quietly "$folder/build.log" build -c release --package-path "$ROOT" --product "$1" \
        && realpath "$folder/release/$1"
}

# programs_of COMMIT [DIRECTORY]: prints a directory with the holdfastd and holdfast of a release: DIRECTORY, or one in
# .build-released, where they are built from git once. Fails if there is none.
programs_of() {
    local commit=$1 tree=${2:-$ROOT/.build-released/$1} program
    for program in holdfastd holdfast; do
        [ ! -x "$tree/$program" ] || continue
        [ -z "${2:-}" ] || { say "$tree has no $program"; return 1; }
        git -C "$ROOT" cat-file -e "$commit" 2>/dev/null || { say "the git history lacks commit $commit"; return 1; }
        say "building $program of $commit (the first build takes about ten minutes) ..."
        mkdir -p "$tree" && git -C "$ROOT" archive "$commit" | tar x -C "$tree" \
            && (cd "$tree" && BUILD_DIR=../build build -c release --product "$program") >&2 \
            && cp "$tree/../build/release/$program" "$tree/" || return 1
    done
    realpath "$tree"
}

RELEASED_COMMIT=df66765

# released_programs: prints the directory with the programs of the last release.
released_programs() { programs_of "$RELEASED_COMMIT" "${HOLDFAST_RELEASED_BIN:-}"; }
