/// The version numbers that the tools print.
enum ProductVersion {
    /// Martlet's own version.
    static let martlet = "0.1.0"
    /// The Apache Kafka version that Martlet is compatible with.
    static let kafka = "4.3.1"
}
