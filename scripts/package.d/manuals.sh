# shellcheck shell=bash
# Writes manual pages with swift-argument-parser's generator. Sourced by dist.sh.

# Sets GENERATOR. SwiftPM's plugin would build the parser and both programs again, so this compiles only the generator's
# own files, against the parser of the release build, once for each version of these files.
need_generator() {
    local sources objects digest release=$BUILD_DIR/release
    mapfile -t sources < <(find "$BUILD_DIR/checkouts/swift-argument-parser/Tools/generate-manual" -name '*.swift' | sort)
    mapfile -t objects < <(find "$release"/ArgumentParser{,ToolInfo}.build -name '*.swift.o')
    if [ ${#sources[@]} -eq 0 ] || [ ${#objects[@]} -eq 0 ]; then
        die "$BUILD_DIR has no release build of swift-argument-parser; run scripts/package without HOLDFAST_BIN"
    fi
    digest=$({ swiftc --version 2>&1; cat "${sources[@]}"; } | sha256sum)
    GENERATOR=$CACHE/generate-manual-${digest:0:12}
    [ ! -x "$GENERATOR" ] || return 0
    say "compiling the generator of manual pages ..."
    swiftc -Onone -whole-module-optimization -parse-as-library -suppress-warnings -module-name generate_manual \
        -static-stdlib -I "$release/Modules" "${sources[@]}" "${objects[@]}" -o "$GENERATOR.new" \
        >"$CACHE/generator.log" 2>&1 || die "the generator of manual pages does not compile; see $CACHE/generator.log"
    mv "$GENERATOR.new" "$GENERATOR"
}

# write_manuals DIRECTORY: writes a page for each program and each subcommand.
write_manuals() {
    local program
    need_generator
    mkdir "$WORK/manuals"
    for program in "${PROGRAMS[@]}"; do
        "$GENERATOR" "$BIN/$program" --multi-page --date "$(date -u -d "@$SOURCE_DATE_EPOCH" +%F)" -o "$WORK/manuals"
    done
    python3 "$CODE/manuals.py" "$WORK/manuals" "$1"
}
