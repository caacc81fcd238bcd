// Only `scripts/test` optimizes the pure modules, which makes their tests ten times faster.

import Foundation
package import Testing

extension Trait where Self == ConditionTrait {
    /// Skips a test that computes for long, unless it is optimized or was asked for.
    package static var slow: Self {
        .enabled(
            if: ProcessInfo.processInfo.environment["HOLDFAST_TEST"] != nil
                || CommandLine.arguments.contains { $0.hasPrefix("--filter") },
            "is slow without optimization: use --filter or scripts/test"
        )
    }
}
