/// The version numbers that the tools print.
package enum ProductVersion {
    /// Martlet's own version.
    package static let martlet = "0.1.0"
    /// The Apache Kafka version that Martlet is compatible with.
    package static let kafka = "4.3.1"
}
