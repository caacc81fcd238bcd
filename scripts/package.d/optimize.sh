# shellcheck shell=bash
# Builds holdfastd again with a profile of its work. Sourced by scripts/package, which sets CACHE.

# Newer than holdfastd if that was built with a profile.
OPTIMIZED=$CACHE/optimized
PROFILES=$CACHE/profiles

# optimize_server: replaces the holdfastd in BIN.
optimize_server() {
    [ ! "$OPTIMIZED" -nt "$BIN/holdfastd" ] || return 0
    if [[ $(swiftc --help-hidden) != *-ir-profile-generate* ]]; then
        say "warning: this Swift cannot optimize with a profile, so holdfastd will be about a tenth slower"
        return 0
    fi
    rm -rf "$PROFILES"
    mkdir -p "$PROFILES"
    # If this is interrupted, the other scripts find the programs outdated, and build them again.
    mv "$BUILT" "$PROFILES/built"
    say "optimizing, step 1 of 3: building holdfastd with counters (--fast skips these steps) ..."
    rebuild_server -ir-profile-generate -Xswiftc -Xclang-linker -Xswiftc -fprofile-generate
    mv "$BIN/holdfastd" "$PROFILES"
    ln -s "$(realpath "$BIN/holdfast")" "$PROFILES"
    say "optimizing, step 2 of 3: running benchmarks ..."
    # The compiler takes code that has not run for rare, and makes it small instead of fast.
    train --against "$PROFILES" --rounds 3
    train --real --match "(pages|slack|saves|sessions) holdfast|commands" --rounds 1 --seconds 10 --requests 40000
    train --api --rounds 1 --requests 10000 --sessions 100000
    train --surface --rounds 1 --requests 10000
    train --gateway --rounds 1
    train --logins --sessions 200000
    "$(toolchain_programs)/llvm-profdata" merge -o "$PROFILES/merged" "$PROFILES"/*.profraw
    say "optimizing, step 3 of 3: building holdfastd with the profile ..."
    rebuild_server "-ir-profile-use=$PROFILES/merged"
    mv "$PROFILES/built" "$BUILT"
    touch "$OPTIMIZED"
    rm -rf "$PROFILES"
}

# rebuild_server FRONTEND_OPTION [ARGUMENTS OF swift build]: Swift's driver accepts the options for profiles, but does not
# pass them on. And the compiler would keep each object file whose source is unchanged, whatever the options.
rebuild_server() {
    (cd "$ROOT" && HOLDFAST_PROGRAMS=1 quietly "$BUILD_DIR/build.log" build_release --product holdfastd \
        -Xswiftc -Xfrontend -Xswiftc -disable-incremental-llvm-codegen -Xswiftc -Xfrontend -Xswiftc "$@")
}

# train ARGUMENTS OF scripts/bench: each process writes a file of its own. Adding to one file (%m) overflows the
# counters of functions that many object files contain.
train() {
    say "  scripts/bench $1"
    HOLDFAST_BIN=$PROFILES LLVM_PROFILE_FILE=$PROFILES/%p.profraw "$ROOT/scripts/bench" "$@" >"$CACHE/training.log" 2>&1 \
        || die "scripts/bench $1 failed: $(tail -n 1 "$CACHE/training.log")"
}
