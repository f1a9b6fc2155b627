/// The version numbers that the tools print.
package enum ProductVersion {
    /// Martlet's own version.
    package static let martlet = "0.1.0"
    /// The Apache Kafka version that Martlet is compatible with.
    package static let kafka = "4.3.1"
    /// The build profile of this binary (decision 0168).
    #if RELEASE_PROFILE
    package static let profile = "release"
    #elseif QUICK_PROFILE
    package static let profile = "quick"
    #else
    package static let profile = "debug"
    #endif
}
