/// The plug-ins of a worker, by Java class name and by alias. Plug-ins are compiled into the worker.
public struct PluginRegistry: Sendable {
    /// All plug-ins, sorted by class name.
    public let plugins: [Plugin]

    /// Creates a registry. A plug-in replaces any earlier plug-in of the same kind and class name.
    public init(_ plugins: [Plugin]) {
        let unique = Dictionary(plugins.map { ("\($0.descriptor.className) \($0.kind)", $0) }) {
            _, last in last
        }
        self.plugins = unique.sorted { $0.key < $1.key }.map(\.value)
    }

    /// Returns the plug-in that has this class name or alias and whose kind is in `kinds`.
    ///
    /// - Throws: an error of the kind `config` that lists the available plug-ins, if the name is unknown or ambiguous.
    public func plugin(named name: String, kinds: [Plugin.Kind] = Plugin.Kind.allCases)
        throws(ConnectError) -> Plugin
    {
        let (name, candidates) = (name.trimmedAsInJava, plugins.filter { kinds.contains($0.kind) })
        if let exact = candidates.first(where: { $0.descriptor.className == name }) { return exact }
        // A declared alias takes precedence over a name that is derived from a class name.
        let declared = candidates.filter { $0.descriptor.aliases.contains(name) }
        let matches =
            declared.isEmpty ? candidates.filter { $0.shortNames.contains(name) } : declared
        if let first = matches.first, Self.classNames(of: matches).count == 1 { return first }
        let problem =
            matches.isEmpty
            ? "This worker has no plug-in named '\(name)'." : "The name '\(name)' is ambiguous."
        let choices = Self.classNames(of: matches.isEmpty ? candidates : matches).joined(
            separator: ", ")
        throw ConnectError(.config, problem, remedy: "Use one of: \(choices).")
    }

    /// Returns the source or sink connector with this class name or alias.
    ///
    /// - Throws: An error of the kind `config` if no connector has this name.
    public func connector(named name: String) throws(ConnectError) -> Plugin {
        try plugin(named: name, kinds: [.source, .sink])
    }

    /// Creates a converter from its settings, whose names have no prefix such as `value.converter.`.
    ///
    /// - Throws: An error of the kind `config` if no such plug-in exists or a setting is invalid, or the error of the
    ///   plug-in's factory.
    public func makeConverter(
        _ name: String, properties: [String: String], isKey: Bool
    ) throws(ConnectError) -> any Converter {
        let plugin = try plugin(named: name, kinds: [.converter])
        guard case .converter(let make) = plugin.factory else {
            preconditionFailure("The lookup returned a plug-in of the wrong kind.")
        }
        return try make(plugin.descriptor.config.parse(properties), isKey)
    }

    /// Creates a header converter from its settings, whose names have no prefix such as `header.converter.`.
    ///
    /// - Throws: An error of the kind `config` if no such plug-in exists or a setting is invalid, or the error of the
    ///   plug-in's factory.
    public func makeHeaderConverter(
        _ name: String, properties: [String: String]
    ) throws(ConnectError) -> any HeaderConverter {
        let plugin = try plugin(named: name, kinds: [.headerConverter])
        guard case .headerConverter(let make) = plugin.factory else {
            preconditionFailure("The lookup returned a plug-in of the wrong kind.")
        }
        return try make(plugin.descriptor.config.parse(properties))
    }

    /// Creates a transform from its settings, whose names have no prefix such as `transforms.mask.`.
    ///
    /// - Throws: An error of the kind `config` if no such plug-in exists or a setting is invalid, or the error of the
    ///   plug-in's factory.
    public func makeTransformation(
        _ name: String, properties: [String: String]
    ) throws(ConnectError) -> any Transformation {
        let plugin = try plugin(named: name, kinds: [.transformation])
        guard case .transformation(let make) = plugin.factory else {
            preconditionFailure("The lookup returned a plug-in of the wrong kind.")
        }
        return try make(plugin.descriptor.config.parse(properties))
    }

    /// Creates a predicate from its settings, whose names have no prefix such as `predicates.isOrder.`.
    ///
    /// - Throws: An error of the kind `config` if no such plug-in exists or a setting is invalid, or the error of the
    ///   plug-in's factory.
    public func makePredicate(_ name: String, properties: [String: String]) throws(ConnectError)
        -> any RecordPredicate
    {
        let plugin = try plugin(named: name, kinds: [.predicate])
        guard case .predicate(let make) = plugin.factory else {
            preconditionFailure("The lookup returned a plug-in of the wrong kind.")
        }
        return try make(plugin.descriptor.config.parse(properties))
    }

    private static func classNames(of plugins: [Plugin]) -> [String] {
        Set(plugins.map(\.descriptor.className)).sorted()
    }
}
