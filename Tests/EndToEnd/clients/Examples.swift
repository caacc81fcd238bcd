// swift-tools-version: 6.2
// The manifest that builds the examples of a release outside its package.

import PackageDescription

let package = Package(
    name: "Examples",
    dependencies: [
        .package(url: Context.environment["HOLDFAST"] ?? "", branch: "main"),
        .package(url: "https://github.com/hummingbird-project/hummingbird.git", from: "2.0.0"),
    ],
    targets: ["Devices", "Phones"].map { name in
        .executableTarget(
            name: name,
            dependencies: [
                .product(name: "HoldfastHummingbird", package: "holdfast"),
                .product(name: "Hummingbird", package: "hummingbird"),
            ]
        )
    }
)
