internal import ClientSetup
internal import Settings
internal import TextFormats

/// The properties of a node, before and after the values from config providers and from the JAAS file are filled in.
struct NodeProperties: Sendable {
    private let written: Properties
    let resolved: Properties

    init(_ written: Properties) throws(ConfigError) {
        self.written = written
        resolved = try JavaOptions.applyJAASFile(try ConfigVariableResolver.resolve(written))
    }

    /// The function for `NodeEnvironment.resolveSecretFiles`, or nil if no value was filled in.
    var secretFileResolver: (@Sendable () throws -> [String: String])? {
        guard resolved.values != written.values else { return nil }
        return { [written] in
            try JavaOptions.applyJAASFile(try ConfigVariableResolver.resolveAgain(written)).values
        }
    }
}
