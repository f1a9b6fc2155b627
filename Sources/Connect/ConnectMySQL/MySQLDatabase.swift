package import ConnectAPI
package import ConnectCapture
internal import ConnectDatabase
internal import SQLClient

/// The requirements of a connector for one database of MySQL or MariaDB. The connector creates nothing on the server.
package final class MySQLDatabase: CapturedDatabase {
    private static let textTypes = [
        "char", "varchar", "tinytext", "text", "mediumtext", "longtext",
    ]

    private let catalog: MySQLCatalog
    private let database: String

    /// - Parameter properties: The connector's settings.
    package init(properties: [String: String], database: String, cancellation: Interruption) throws
    {
        let settings = MySQLSettings(
            try MySQLKeys.definition(of: .mysql).parse(properties), variant: .mysql)
        guard settings.common.problems.isEmpty else { throw ConnectError(settings.common.problems) }
        let token = SQLCancellation()
        catalog = try cancellation.runCancellable(token) {
            try MySQLCatalog(settings, cancellation: token)
        }
        self.database = database
    }

    package func unmetRequirements() throws -> [CaptureRequirement] {
        var unmet = ServerCheck.unmetVariables(catalog.variables).map { name, value in
            name == "log_bin"
                ? CaptureRequirement(
                    "The server writes no binlog. Add this line to the section [mysqld] of its configuration, and "
                        + "restart the server.", remedy: "\(name)=\(value)")
                : CaptureRequirement(
                    "The binlog lacks whole rows. Also add \(name)=\(value) to the server's configuration, and "
                        + "reconnect the application.", remedy: "SET GLOBAL \(name) = \(value);")
        }
        let account = try account()
        if try !mayReadBinlog() {
            unmet.append(
                CaptureRequirement(
                    "The user may not read the binlog.",
                    remedy: "GRANT REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO \(account);"))
        }
        if try !catalog.isMariaDB && lacksReloadPrivilege() {
            unmet.append(
                CaptureRequirement(
                    "The user may not take the lock with which a snapshot begins.",
                    remedy: "GRANT RELOAD ON *.* TO \(account);"))
        }
        let (check, exists) = (ServerCheck(catalog: catalog), try !catalog.databases().isEmpty)
        if try !check.canReadAllTables(in: database), try check.mayHideCapturedTables() {
            unmet.append(
                CaptureRequirement(
                    exists
                        ? "The user may not read all tables."
                        : "The database \(database) does not exist, or the user may not see it. Check the name first.",
                    remedy:
                        "GRANT SELECT ON \(SQLProduct.mariaDB.quoted(database)).* TO \(account);"))
        }
        guard unmet.isEmpty else { return unmet }
        guard exists else {
            throw ConnectError(
                .failed, "The database \(database) does not exist.", remedy: "Check its name.")
        }
        try check.checkBinlogIsComplete()
        return []
    }

    /// Returns the account of the login as GRANT names it.
    private func account() throws -> String {
        let text = try catalog.connection.texts("SELECT CURRENT_USER()", count: 1).first?[0] ?? ""
        guard let separator = text.lastIndex(of: "@") else { throw MySQLCatalog.unexpectedResult }
        return [text[..<separator], text[separator...].dropFirst()]
            .map { SQLProduct.mariaDB.quoted(String($0)) }.joined(separator: "@")
    }

    private func mayReadBinlog() throws -> Bool {
        do {
            // Only a dump request shows whether the user has the REPLICATION SLAVE privilege.
            try catalog.scan(from: catalog.binlogStatus().end) { _, _ in false }
            return true
        } catch is MissingPrivilege {
            return false
        } catch  where catalog.variables["log_bin"] != "ON" {
            // The next check tests the privilege, when the server has a binlog.
            return true
        }
    }

    /// SHOW GRANTS includes the privileges of the session's active roles.
    private func lacksReloadPrivilege() throws -> Bool {
        try !catalog.connection.texts("SHOW GRANTS", count: 1).contains { row in
            row[0].firstRange(of: " ON *.* ") != nil
                && ["RELOAD", "FLUSH_TABLES", "LOCK TABLES", "ALL PRIVILEGES"].contains {
                    row[0].firstRange(of: $0) != nil
                }
        }
    }

    package func allTables() throws -> [TableName] {
        try catalog.tables { [database] in $0.schema == database }.map(\.name)
    }

    package func partitionsOfCapturedTables() -> [(partition: TableName, table: TableName)] { [] }

    package func columns() throws -> [CapturedColumnDescription] {
        let query: SQLStatement = """
            SELECT table_name, column_name, data_type, column_key FROM information_schema.COLUMNS
            WHERE table_schema = \(database)
            """
        let tables = Set(try catalog.tables(where: catalog.settings.captures).map(\.name))
        let rows = try catalog.connection.texts(query, count: 4)
        // Without a primary key, the server shows the first unique key without nulls as PRI.
        return rows.map {
            CapturedColumnDescription(
                table: TableName(schema: database, table: $0[0]), name: $0[1],
                isText: Self.textTypes.contains($0[2]),
                isKey: $0[3] == "PRI")
        }.filter { tables.contains($0.table) }
    }

    package func retainedLogBytes() -> Int64? { nil }
    package func forgetPosition() {}
    package func removeObjects() -> [String] { [] }
}
