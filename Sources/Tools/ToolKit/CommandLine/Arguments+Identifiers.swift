package import Model

/// Flag values that name a topic, group, user or similar.
extension Arguments {
    /// The last value of the flag, or nil if the flag is absent.
    package func identifier(_ name: String) -> Identifier? { value(name).map(Identifier.init) }

    /// All values of a repeatable flag.
    package func identifiers(_ name: String) -> [Identifier] { values(name).map(Identifier.init) }

    /// The last value of the flag. Throws if the flag is absent.
    package func requiredIdentifier(_ name: String) throws(ToolFailure) -> Identifier {
        Identifier(try required(name))
    }
}
