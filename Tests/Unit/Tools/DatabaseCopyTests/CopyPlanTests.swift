import SQLClient
import Testing

@testable import DatabaseCopy
@testable import ToolKit

@Suite("The command line of martlet copy")
struct CopyPlanTests {
    func plan(_ words: String..., environment: [String: String] = [:], hostName: String = "a")
        throws -> CopyPlan
    {
        try CopyPlan(
            Arguments(words, flags: CopyCommand.flags, maxPositionals: .max), on: .linux(),
            environment: environment.merging(["HOME": "/missing-home"]) { $1 }, hostName: hostName)
    }

    @Test func `the URL gives the capture connector its login and its TLS settings`() throws {
        let settings = try plan(
            "postgresql://app:p%40ss:w@[::1]:6432/my%20shop?sslmode=verify-full&sslrootcert=/ca.pem",
            "/lake"
        ).captureSettings
        let names = ["user", "password", "hostname", "port", "dbname", "sslmode", "sslrootcert"]
        #expect(
            names.map { settings["database.\($0)"] } == [
                "app", "p@ss:w", "::1", "6432", "my shop", "verify-full", "/ca.pem",
            ])
    }

    @Test func `a MySQL URL takes its password from the environment, and has MySQL's parameters`()
        throws
    {
        let settings = try plan(
            "mysql://app@db/shop?ssl-mode=REQUIRED", "/lake", environment: ["MYSQL_PWD": "secret"]
        ).captureSettings
        #expect(settings["database.password"] == "secret")
        #expect(settings["database.ssl.mode"] == "required")
    }

    @Test(arguments: [
        "oracle://app:hunter2@db/shop", "postgres://app:hunter2@db",
        "postgres://app:hunter2/x@db/shop",
        "postgres://app:1/hunter2@db/shop", "postgres://app:hunter2%zz@db/shop",
        "postgres://app@db/shop?password=a&hunter2=b", "postgres://app:1?hunter2@db/shop",
    ])
    func `an invalid URL is rejected without quoting its password`(url: String) {
        let error = #expect(throws: ToolFailure.self) { try plan(url, "/lake") }
        #expect(!"\(String(describing: error))".contains("hunter2"))
    }

    @Test func `each spelling of a destination has the same slot and the same default state`()
        throws
    {
        let first = try plan("postgres://app@db/shop", "/missing/lake")
        let second = try plan("postgres://other@db:5432/shop", "file:///missing/./lake/", "--once")
        #expect(first.name == second.name && first.state.path == second.state.path)
        #expect(first.state.path.hasPrefix("/missing-home/.local/state/martlet/martlet_copy_"))
        #expect(try first.name != plan("postgres://app@db/shop", "/missing/pond").name)
    }

    @Test(arguments: [("/missing/lake", false), ("s3://bucket/lake", true)])
    func `two machines share a slot only if they share the destination`(
        destination: String, isShared: Bool
    ) throws {
        let names = try ["a", "b"].map {
            try plan("postgres://app@db/shop", destination, hostName: $0).name
        }
        #expect((names[0] == names[1]) == isShared)
    }

    @Test(arguments: ["1", "0s", "-1s", "1.5s", "25h", "99999999999999999999s"])
    func `an interval without a unit or out of range is rejected`(text: String) {
        #expect(throws: ToolFailure.self) {
            try plan("postgres://app@db/shop", "/lake", "--interval=\(text)")
        }
    }
}
