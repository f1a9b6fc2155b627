internal import ClientSetup
internal import Settings
internal import TextFormats

/// The properties of a node, before and after the values from config providers and from the JAAS file are filled in.
struct NodeProperties: Sendable {
    private let written: Properties
    let resolved: Properties
    private let resolveVariablesAgain: @Sendable () throws(ConfigError) -> Properties

    init(_ written: Properties) throws(ConfigError) {
        self.written = written
        let variables = try ConfigVariableResolver.resolveRepeatably(written)
        resolved = try JavaOptions.applyJAASFile(variables.resolved)
        resolveVariablesAgain = variables.again
    }

    /// The function for `NodeEnvironment.resolveSecretFiles`, or nil if no value was filled in.
    var secretFileResolver: (@Sendable () throws -> [String: String])? {
        guard resolved.values != written.values else { return nil }
        return {
            let renewed = try JavaOptions.applyJAASFile(try resolveVariablesAgain())
            // An empty JAAS file is well-formed. A setting that the file has lost would return to its value at the
            // start, which can contain passwords that were revoked in the meantime.
            if let lost = resolved.keys.first(where: { renewed[$0] == nil }) {
                throw ConfigError(
                    lost, value: nil, allowed: "a login module in the JAAS file, as at the start")
            }
            return renewed.values
        }
    }
}
