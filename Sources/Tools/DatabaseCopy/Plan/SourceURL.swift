internal import HTTP
internal import SQLClient
internal import Settings
internal import ToolKit

/// The database that a `postgres://` or `mysql://` URL names. No error quotes the URL, which may have a password.
struct SourceURL: Sendable {
    private static let drivers = [
        "postgres": "postgresql", "postgresql": "postgresql", "mysql": "mariadb",
        "mariadb": "mariadb",
    ]
    /// The parameters of MySQL's own URLs, with their names in libpq.
    private static let synonyms = [
        "ssl-mode": "sslmode", "ssl-ca": "sslrootcert", "ssl-cert": "sslcert", "ssl-key": "sslkey",
    ]
    private static let parameters = [
        "sslmode", "sslrootcert", "sslcert", "sslkey", "sslpassword", "user", "password",
    ]

    /// The password is nil for PostgreSQL unless the URL has one, because libpq reads `PGPASSWORD` and `~/.pgpass`.
    private(set) var address: SQLAddress

    /// - Parameter optionFile: Returns the text of the user's `.my.cnf`, or nil if it does not exist.
    init(
        _ text: String, environment: [String: String],
        optionFile: () throws(ToolFailure) -> String?
    ) throws(ToolFailure) {
        guard let separator = text.firstRange(of: "://"),
            let driver = Self.drivers[text[..<separator.lowerBound].lowercased()]
        else {
            throw .usage(
                "SOURCE must have the form postgres://USER@HOST/DATABASE or mysql://USER@HOST/DATABASE."
            )
        }
        let rest = text[separator.upperBound...]
        let loginEnd = rest.prefix { $0 != "/" && $0 != "?" }.lastIndex(of: "@")
        let location = rest[(loginEnd.map(rest.index(after:)) ?? rest.startIndex)...]
            .prefix { $0 != "?" }
        var properties = try Self.properties(inQuery: rest[location.endIndex...].dropFirst())
        if let login = loginEnd.map({ rest[..<$0] }) {
            let user = login.prefix { $0 != ":" }
            if !user.isEmpty { properties["user"] = try Self.decoded(user) }
            if user.endIndex < login.endIndex {
                properties["password"] = try Self.decoded(login[user.endIndex...].dropFirst())
            }
        }
        let isPostgres = driver == "postgresql"
        if isPostgres { properties["sslmode"] = properties["sslmode"] ?? environment["PGSSLMODE"] }
        do {
            address = try SQLAddress(
                jdbcURL: "jdbc:\(driver)://\(location)", properties: properties)
        } catch {
            throw .usage(error.description.replacing("The JDBC URL", with: "SOURCE"))
        }
        guard !address.database.isEmpty || location.contains("@") else {
            throw .usage(
                "SOURCE must end with the name of a database, as in postgres://app@db/shop.")
        }
        guard address.hosts.count == 1, !location.contains("@") else {
            throw .usage(
                "SOURCE must name one host and a database. Percent-encode the characters / ? @ in a password."
            )
        }
        let options = isPostgres ? [:] : Self.clientOptions(in: try optionFile() ?? "")
        address.user =
            address.user ?? (isPostgres ? environment["PGUSER"] : options["user"])
            ?? environment["USER"]
        guard address.user != nil else { throw .usage("SOURCE must name a user.") }
        if !isPostgres {
            address.password = address.password ?? environment["MYSQL_PWD"] ?? options["password"]
        }
    }

    /// Returns the sentence that a failed connection needs beside the driver's message.
    func advice(afterConnectionError message: String) -> String {
        let lacksPassword = ["no password supplied", "using password: NO"].contains {
            message.firstRange(of: $0) != nil
        }
        guard lacksPassword else { return "SOURCE is \(identity)." }
        return address.product == .postgres
            ? "Put the password into PGPASSWORD or ~/.pgpass."
            : "Put the password into MYSQL_PWD or ~/.my.cnf."
    }

    /// The server and the database, without the user.
    var identity: String {
        let (host, scheme) = (address.hosts[0], address.product == .postgres ? "postgres" : "mysql")
        let name = host.name.contains(":") ? "[\(host.name)]" : host.name
        return "\(scheme)://\(name):\(host.port)/\(address.database)"
    }

    private static func properties(inQuery query: Substring) throws(ToolFailure) -> [String: String]
    {
        var properties: [String: String] = [:]
        for pair in query.split(separator: "&") {
            let given = pair.prefix { $0 != "=" }
            let name = synonyms[given.lowercased()] ?? given.lowercased()
            guard parameters.contains(name) else {
                throw .usage(
                    "SOURCE has an unknown parameter. The parameters are \(parameters.joined(separator: ", "))."
                )
            }
            properties[name] = try decoded(pair[given.endIndex...].dropFirst())
        }
        return properties
    }

    private static func decoded(_ text: Substring) throws(ToolFailure) -> String {
        guard let decoded = PercentEncoding.decode(text.utf8) else {
            throw .usage("SOURCE has an invalid percent-encoding. Write a percent sign as %25.")
        }
        return decoded
    }

    /// Returns the options of the group `[client]` in the text of a MySQL option file.
    private static func clientOptions(in text: String) -> [String: String] {
        var (options, isClient) = ([String: String](), false)
        for line in text.split(whereSeparator: \.isNewline).map(\.trimmedAsInJava) {
            if line.hasPrefix("[") { isClient = line.lowercased().hasPrefix("[client]") }
            guard isClient, let equals = line.firstIndex(of: "=") else { continue }
            let value = line[equals...].dropFirst().trimmedAsInJava
            let end = value.first.flatMap { "\"'".contains($0) ? value.lastIndex(of: $0) : nil }
            options[line[..<equals].trimmedAsInJava] =
                if let end, end > value.startIndex {
                    String(value[..<end].dropFirst()).replacing(#"\\"#, with: #"\"#)
                } else {
                    value.prefix { $0 != "#" }.trimmedAsInJava
                }
        }
        return options
    }
}
