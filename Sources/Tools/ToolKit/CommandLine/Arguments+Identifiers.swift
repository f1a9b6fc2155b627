package import Model

/// Accessors for flag values that are identifiers, such as topic names, group IDs and user names.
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
