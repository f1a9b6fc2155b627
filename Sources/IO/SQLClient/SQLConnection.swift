/// A blocking connection to a database, for use by one thread at a time. The connection closes on deinit.
///
/// A connection is unusable after an error of the kinds `connection`, `timedOut` and `cancelled`.
public protocol SQLConnection: AnyObject {
    var product: SQLProduct { get }

    /// Starts a statement and returns the columns of its result. Unread rows of the previous result are discarded.
    func start(_ statement: SQLStatement) throws(SQLError) -> [SQLColumn]

    /// Returns the next row of the current result, or nil after the last. Only this row is held in memory.
    func nextRow() throws(SQLError) -> [SQLValue]?

    /// The number of rows that the last completed INSERT, UPDATE or DELETE matched.
    var affectedRows: Int { get }
}

extension SQLConnection {
    /// Runs a statement and discards its result.
    public func execute(_ statement: SQLStatement) throws(SQLError) {
        _ = try start(statement)
        while try nextRow() != nil {}
    }

    /// Returns all rows of a small result, such as a catalog query's. Throws if the result has more than `limit` rows.
    public func rows(_ query: SQLStatement, limit: Int = 1_000_000) throws(SQLError) -> [[SQLValue]]
    {
        _ = try start(query)
        var rows: [[SQLValue]] = []
        while let row = try nextRow() {
            guard rows.count < limit else {
                throw SQLError(.statement, "The query returned more than \(limit) rows")
            }
            rows.append(row)
        }
        return rows
    }
}

/// A kind of database server.
public enum SQLProduct: Sendable {
    case postgres
    /// MariaDB or MySQL.
    case mariaDB
    case sqlite

    /// Returns an identifier in quotes, so that it may contain any character.
    public func quoted(_ identifier: String) -> String {
        Self.enclose(identifier, in: UInt8(ascii: self == .mariaDB ? "`" : "\""))
    }

    /// Returns a string literal for statements that take no parameters, such as COPY and CREATE TABLE. The escaping
    /// relies on the session settings that every connection of this module applies.
    public func literal(_ text: String) -> String {
        Self.enclose(text, in: UInt8(ascii: "'"), escapesBackslash: self == .mariaDB)
    }

    /// Quotes text. This method compares bytes, because a quote and a following combining mark form one `Character`.
    private static func enclose(_ text: String, in quote: UInt8, escapesBackslash: Bool = false)
        -> String
    {
        var bytes = [quote]
        for byte in text.utf8 {
            if byte == quote || (escapesBackslash && byte == UInt8(ascii: "\\")) {
                bytes.append(byte)
            }
            bytes.append(byte)
        }
        bytes.append(quote)
        return String(decoding: bytes, as: UTF8.self)
    }
}

/// A column of a result.
public struct SQLColumn: Hashable, Sendable {
    /// The column's type, reduced to the distinctions that JDBC makes.
    public enum Kind: Hashable, Sendable {
        case boolean, int8, int16, int32, int64, float, double
        /// A decimal type. The precision is 0 if the column is declared without a precision.
        case decimal(precision: Int, scale: Int)
        case bytes, date, time, timestamp
        /// PostgreSQL's `timestamptz` or MariaDB's `TIMESTAMP`. Connections return its values in UTC.
        case zonedTimestamp
        /// A character type, or any other type in its text form.
        case text
    }

    public let name: String
    public let kind: Kind
}
