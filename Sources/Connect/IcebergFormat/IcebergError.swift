/// An error from reading, writing or updating the files of an Iceberg table.
package struct IcebergError: Error, Hashable, Sendable, CustomStringConvertible {
    package enum Kind: Hashable, Sendable {
        /// A file, a response, a setting or a value violates the specification or exceeds a limit.
        case invalid
        /// The table uses a feature of the specification that this module does not implement.
        case unsupported
        /// A commit was built on outdated metadata (Java's `CommitFailedException`).
        case conflict
    }

    package let kind: Kind
    /// The error message, which consists of complete sentences and never includes the data of a row.
    package let description: String

    package init(_ description: String, kind: Kind = .invalid) {
        self.kind = kind
        self.description = description
    }
}
