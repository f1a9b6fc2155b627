package import SQLClient

/// A permission error, with the SQL statement that grants the missing privilege.
package struct MissingPrivilege: Error, CustomStringConvertible {
    package let message: String
    package let remedy: String

    package init(_ error: SQLError, remedy: String) {
        let sentence = error.message.hasSuffix(".") ? error.message : error.message + "."
        (message, self.remedy) = ("The database user lacks a privilege: \(sentence)", remedy)
    }

    package var description: String { "\(message) \(remedy)" }
}

extension SQLAddress {
    /// Runs database calls, and converts a permission error of PostgreSQL into `MissingPrivilege`.
    ///
    /// - Parameter remedy: receives the quoted name of the database user, and returns the advice for the error.
    package func explainingPermissionErrors<Result>(
        in body: () throws -> Result, remedy: (_ user: String) -> String
    ) throws -> Result {
        do {
            return try body()
        } catch let error as SQLError where error.kind == .permission && product == .postgres {
            throw MissingPrivilege(
                error, remedy: remedy(user.map(product.quoted) ?? "CURRENT_USER"))
        }
    }
}
