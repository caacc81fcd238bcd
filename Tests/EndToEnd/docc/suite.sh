# shellcheck shell=bash
# scripts/prove docc
#
# Builds the documentation of the Swift libraries that .spi.yml names, into the build directory. Each warning of DocC,
# such as a link to a symbol that does not exist, fails the proof.
#
# Exit codes: 0 passed, 1 failed, 64 wrong arguments.

[ $# -eq 0 ] || wrong "unknown argument '$1'"
read -ra libraries < <(sed -n 's/.*documentation_targets: \[\(.*\)\]/\1/p' "$ROOT/.spi.yml" | tr -d ,)
build_tests "${libraries[@]}"
programs=$(toolchain_programs)
# The libraries import the C modules of other packages.
includes=(-I "$TEST_BIN/Modules")
for map in "$TEST_BIN"/*C[A-Z]*.build/module.modulemap "$BUILD_DIR"/checkouts/*/Sources/*/include/module.modulemap; do
    includes+=(-Xcc "-fmodule-map-file=$map")
done
for library in "${libraries[@]}"; do
    symbols=$TOOLS/symbols/$library
    rm -rf "$symbols" && mkdir -p "$symbols"
    "$programs/swift-symbolgraph-extract" -module-name "$library" -target "$(clang -dumpmachine)" "${includes[@]}" -output-dir "$symbols"
    mapfile -t catalog < <(find "$ROOT/Sources/Clients/$library" -name '*.docc')
    "$programs/docc" convert "${catalog[@]}" --additional-symbol-graph-dir "$symbols" --warnings-as-errors \
        --fallback-display-name "$library" --fallback-bundle-identifier "$library" --output-path "$TOOLS/$library.doccarchive"
    pages=$(find "$TOOLS/$library.doccarchive/data" -name '*.json' | wc -l)
    [ "$pages" -gt 1 ] || die "the documentation of $library has no symbols"
    say "$library: $pages pages in $TOOLS/$library.doccarchive"
done
