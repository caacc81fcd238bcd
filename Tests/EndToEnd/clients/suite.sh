# shellcheck shell=bash
# scripts/prove clients
#
# Builds programs that were written against the releases dde46be and 4c836fb with the checkout's last commit, and runs them
# on three nodes. They are in released.tar.gz, and must never change. The Swift examples of 61faa5b follow, from the
# git history. Needs root or user namespaces, for their fixed ports.
#
# Exit codes: 0 passed, 1 failed, 64 wrong arguments.

[ $# -eq 0 ] || wrong "unknown argument '$1'"
need_toolchain
# They depend on the branch main of a repository with this name.
export HOLDFAST=file://$TOOLS/holdfast
git init -q --bare "$TOOLS/holdfast"
git -C "$ROOT" push -q --force "$TOOLS/holdfast" HEAD:refs/heads/main
tar xzf "$SUITE/released.tar.gz" -C "$TOOLS"
mkdir -p "$TOOLS/clients-61faa5b/Sources"
git -C "$ROOT" archive 61faa5b:docs/examples Devices Phones/main.swift | tar x -C "$TOOLS/clients-61faa5b/Sources"
cp "$SUITE/Examples.swift" "$TOOLS/clients-61faa5b/Package.swift"
# They cannot be changed to silence a warning, which flags might turn into an error.
unset HOLDFAST_BUILD_FLAGS
# In one build directory, so that their dependencies are compiled once.
for package in 61faa5b 4c836fb dde46be/Web dde46be/App; do
    say "building clients-$package ..."
    swift package -q --package-path "$TOOLS/clients-$package" --scratch-path "$TOOLS/build" update
    BUILD_DIR=$TOOLS/build quietly "$TOOLS/build.log" build_debug --package-path "$TOOLS/clients-$package" --build-tests
done
"$TOOLS/build/debug/WebPackageTests.xctest" --testing-library swift-testing
launch --apart "$TOOLS/build/debug"
