import ConnectAPI
import Testing

@testable import ConnectCapture
@testable import ConnectPostgres

struct SettingUsageTests {
    @Test func `the PostgreSQL connector warns of exactly the settings that have no effect`() {
        let cases: [(effective: [String: String], ignored: [String: String])] = [
            (["database.server.name": "a", "table.whitelist": "a.b"], ["max.queue.size": "1"]),
            (["topic.prefix": "a"], ["database.server.name": "a", "table.whitelist": "a.b"]),
            (
                ["topic.prefix": "a", "signal.enabled.channels": "source"],
                ["snapshot.delay.ms": "5"]
            ),
            (
                ["topic.prefix": "a", "post.processors": "again", "again.type": "T"],
                ["again.reselect.null.values": "true", "other.type": "T"]
            ),
            (
                [
                    "topic.prefix": "a", "column.mask.with.3.chars": "a.b.c",
                    "snapshot.query.mode": "select_all",
                ],
                ["snapshot.query.mode.custom.name": "x", "database.hostnam": "h"]
            ),
        ]
        let connection = ["database.hostname": "h", "database.user": "u", "database.dbname": "d"]
        for (effective, ignored) in cases {
            let properties = [effective, ignored].reduce(connection) {
                $0.merging($1) { first, _ in first }
            }
            let warnings = PostgresConnector.descriptor.warnings(
                about: properties, prefix: "", others: [])
            #expect(warnings.map(\.name) == ignored.keys.sorted())
        }
    }
}
