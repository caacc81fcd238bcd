// Names this release.

package enum Release {
    /// The version of both programs and of the packages. CHANGELOG.md has a section for it.
    package static let version = "0.6.0"
}
