// swift-tools-version: 6.3

import PackageDescription

let package = Package(
    name: "shop",
    dependencies: [
        // Outside this repository, use `.package(url:from:)` with a release's version.
        .package(name: "martlet", path: "../../..")
    ],
    targets: [
        .target(name: "Model"),
        .target(
            name: "Client",
            dependencies: ["Model", .product(name: "MartletClient", package: "martlet")]),
        .executableTarget(name: "shop", dependencies: ["Model", "Client"]),
    ]
)
