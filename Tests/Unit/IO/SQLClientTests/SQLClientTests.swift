import Platform
import Testing

@testable import SQLClient

@Suite struct SQLAddressTests {
    @Test func `a PostgreSQL URL yields hosts, credentials and options`() throws {
        let address = try SQLAddress(
            jdbcURL:
                "jdbc:postgresql://a,[::1]:6432/my%20db?user=u&password=p%26q&socketTimeout=5&currentSchema=s&x=1"
        )
        #expect(address.hosts == [.init(name: "a", port: 5432), .init(name: "::1", port: 6432)])
        #expect(
            [address.database, address.user, address.password, address.searchPath] == [
                "my db", "u", "p&q", "s",
            ])
        #expect(address.timeout == .seconds(5))
        #expect(address.ignoredParameters == ["x"])
    }

    @Test func `the TLS parameters of each JDBC driver never select a weaker TLS mode`()
        throws
    {
        let modes: [String: SQLAddress.TLSMode] = [
            "postgresql://h/d": .prefer, "postgresql://h/d?ssl": .verifyFull,
            "postgresql://h/d?ssl=true&sslfactory=org.postgresql.ssl.NonValidatingFactory":
                .require,
            "mysql://h/d?useSSL=false": .disable,
            "mysql://h/d?sslMode=VERIFY_IDENTITY": .verifyFull,
            "mariadb://h/d?useSsl=true": .verifyFull, "mariadb://h/d?sslMode=trust": .require,
        ]
        for (url, mode) in modes {
            #expect(try SQLAddress(jdbcURL: "jdbc:" + url).tlsMode == mode, "\(url)")
        }
    }

    @Test func `only explicit URL parameters change the time zone of a MariaDB session`() throws {
        let assignments = [
            "mysql://h/d?serverTimezone=Asia/Tokyo": [],
            "mysql://h/d?connectionTimeZone=SERVER&forceConnectionTimeZoneToSession=true": [],
            "mysql://h/d?serverTimezone=UTC&forceConnectionTimeZoneToSession=true": [
                "time_zone = '+00:00'"
            ],
            "mariadb://h/d?timezone=%2B03:00": ["time_zone = '+03:00'"],
            "mariadb://h/d?sessionVariables=a=1;b=2": ["a=1", "b=2"],
        ]
        for (url, expected) in assignments {
            #expect(try SQLAddress(jdbcURL: "jdbc:" + url).sessionVariables == expected, "\(url)")
        }
    }

    @Test func `an invalid URL is rejected without repeating its password`() {
        for url in [
            "oracle:thin:secret", "postgresql://u:secret@h/d", "postgresql://h:0/d", "mysql:d",
            "sqlite:",
            "postgresql://h/d?password=secret%", "mysql://h/d?trustStore=secret",
            "postgresql://h/d?sslmode=secret",
        ] {
            let error = #expect(throws: SQLError.self) { try SQLAddress(jdbcURL: "jdbc:" + url) }
            #expect(error?.description.includes("secret") == false)
        }
    }

    @Test func `a quote followed by a combining mark is still escaped`() {
        #expect(Array(SQLProduct.postgres.literal("'\u{301}").utf8) == Array("'''\u{301}'".utf8))
        #expect(SQLProduct.mariaDB.literal(#"\'"#) == "_utf8mb4 x'5c27'")
        #expect(SQLProduct.postgres.literal(#"\'"#) == #"E'\\'''"#)
        #expect(SQLProduct.mariaDB.quoted("a`b") == "`a``b`")
    }
}

/// The tests in Tests/Integration cover the drivers that need a server.
@Suite struct SQLConnectionTests {
    private static let endless: SQLStatement =
        "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n)"

    private func connect(
        timeout: Duration = .seconds(600), _ cancellation: SQLCancellation = .init()
    ) throws -> any SQLConnection {
        var address = try SQLAddress(jdbcURL: "jdbc:sqlite::memory:")
        address.timeout = timeout
        return try address.connect(cancellation: cancellation)
    }

    private func endless(selecting list: String) -> SQLStatement {
        var statement = Self.endless
        statement.append(sql: " SELECT \(list) FROM n")
        return statement
    }

    @Test func `a SQL query returns parameters of every type unchanged`() throws {
        let connection = try connect()
        for value: SQLValue in [
            .null, .integer(.min), .double(0.1), .text(""), .text("a\0'é"), .bytes([]),
            .bytes([0, 255]),
        ] {
            #expect(try connection.rows("SELECT \(value)") == [[value]])
        }
    }

    @Test func `an endless result can be read row by row but not collected beyond the row limit`()
        throws
    {
        let connection = try connect()
        _ = try connection.start(endless(selecting: "i"))
        #expect(try connection.nextRow() == [.integer(1)])
        #expect(throws: SQLError.self) { try connection.rows(endless(selecting: "i"), limit: 10) }
    }

    @Test func `a statement ends at its timeout or when it is cancelled`() throws {
        let slow = try connect(timeout: .milliseconds(20))
        #expect(
            #expect(throws: SQLError.self) { try slow.execute(endless(selecting: "max(i)")) }?.kind
                == .timedOut)
        let cancellation = SQLCancellation()
        let connection = try connect(cancellation)
        let thread = try SystemThread(name: "cancel", cancellation.cancel)
        #expect(
            #expect(throws: SQLError.self) { try connection.execute(endless(selecting: "max(i)")) }?
                .kind == .cancelled)
        thread.join()
    }

    @Test func `a SQLite query cannot attach another database file`() throws {
        let connection = try connect()
        #expect(throws: SQLError.self) { try connection.execute("ATTACH ':memory:' AS other") }
    }

    @Test func `connecting to an unreachable database fails with a retriable error`() throws {
        for scheme in ["postgresql", "mariadb"] {
            let address = try SQLAddress(jdbcURL: "jdbc:\(scheme)://127.0.0.1:1,127.0.0.1:2/d")
            let error = #expect(throws: SQLError.self) {
                _ = try address.connect(cancellation: SQLCancellation())
            }
            #expect(error?.kind == .connection)
        }
    }
}
