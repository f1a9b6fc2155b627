import ConnectCapture
import Testing

@testable import ConnectMySQL

@Suite struct StatementTargetsTests {
    private func targets(of statement: String) throws -> [String] {
        let schema = try makeSchema(
            "CREATE TABLE items (id int, n int)", "CREATE TABLE sums (id int, total int)")
        let effects = try DDLInterpreter.effects(
            of: statement, on: schema, session: .init(database: "shop"))
        return try #require(effects.statementTargets).map(\.description)
    }

    @Test(arguments: [
        "REPLACE INTO `shop`.`sums` SELECT 1, count(*) FROM items",
        "INSERT LOW_PRIORITY IGNORE sums (id) SELECT id FROM items",
        "LOAD DATA INFILE 'items' REPLACE INTO TABLE sums (items)",
        "UPDATE sums SET total = (SELECT max(n) FROM items) ORDER BY id, total",
        "UPDATE items i JOIN sums AS s ON i.id = s.id SET s.total = i.n, s.id = 1",
        "UPDATE items, sums SET total = n",
        "UPDATE sums JOIN (SELECT id FROM items) i USING (id) SET shop.sums.total = 1",
        "WITH a AS (SELECT id FROM items) DELETE FROM sums WHERE id IN (SELECT id FROM a)",
        "DELETE s.* FROM items JOIN sums s USING (id)",
        "DELETE FROM sums USING sums, items WHERE sums.id = items.id",
    ])
    func `a table that a statement only reads is not a target`(statement: String) throws {
        #expect(try targets(of: statement) == ["shop.sums"])
    }

    @Test(arguments: [
        "INSERT INTO items SELECT * FROM sums",
        "UPDATE sums items JOIN items sums SET sums.n = 1",
        "UPDATE sums, items SET total = 1, n = 2",
        "UPDATE sums JOIN other o ON o.set = 1. JOIN items i SET i.n = 1",
        "UPDATE (sums, items) SET n = 1",
        "UPDATE sums USE INDEX FOR JOIN (a), items SET n = 1",
        "DELETE s, i FROM sums s STRAIGHT_JOIN items i",
        "DELETE FROM i USING sums JOIN items i USING (id)",
        "DELETE HISTORY FROM items",
        "ANALYZE FORMAT=JSON DELETE FROM items",
        "SELECT change_rows(id) FROM items",
    ])
    func `a table that a statement may change is a target`(statement: String) throws {
        #expect(try targets(of: statement).contains("shop.items"))
    }
}
