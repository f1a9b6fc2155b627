import ConnectAPI
import Testing

@testable import ConnectIceberg

struct IcebergSettingTests {
    private static let rest = [
        "topics": "shop.orders", "iceberg.catalog.type": "rest", "iceberg.catalog.uri": "http://h",
    ]

    private func ineffective(_ settings: [String: String], base: [String: String] = Self.rest)
        -> Set<String>
    {
        let warnings = IcebergSinkConnector.descriptor.warnings(
            about: base.merging(settings) { $1 }, prefix: "", others: ["topics"])
        return Set(warnings.map(\.name))
    }

    @Test func `the setting of a table that no topic has causes a warning`() {
        let wrong = "iceberg.table.shop.orders.id-columns"
        #expect(
            ineffective([wrong: "id", "iceberg.table.shop_orders.id-columns": "id"]) == [wrong])
        #expect(ineffective([wrong: "id", "topics": ""]).isEmpty)
    }

    @Test(arguments: [
        "iceberg.connect.group-id", "iceberg.table.t.partition-by", "iceberg.table.t.id-columns",
        "iceberg.tables.default-id-columns", "iceberg.tables.schema-force-optional",
        "iceberg.catalog.scope", "iceberg.catalog.rest.signing-name",
    ])
    func `a setting causes a warning while its feature is off`(name: String) {
        #expect(ineffective(["iceberg.tables": "t", name: "true"]) == [name])
    }

    @Test func `the warning about a misspelled catalog setting suggests the right name`() {
        let warnings = IcebergSinkConnector.descriptor.warnings(
            about: Self.rest.merging(["iceberg.catalog.s3.endpont": "http://s3"]) { $1 },
            prefix: "",
            others: ["topics"])
        #expect("\(warnings)".contains("Did you mean iceberg.catalog.s3.endpoint?"))
    }

    @Test func `an unsupported warehouse is an error of the warehouse setting`() throws {
        let config = try IcebergSetting.definition.parse([
            "iceberg.catalog.type": "hadoop", "iceberg.catalog.warehouse": "gs://b/x",
        ])
        let problem = #expect(throws: ConfigProblem.self) { try SinkSettings(config) }
        #expect(problem?.name == "iceberg.catalog.warehouse")
    }

    @Test func `a token causes a warning beside a credential`() {
        let token = "iceberg.catalog.token"
        #expect(ineffective([token: "t"]).isEmpty)
        #expect(ineffective([token: "t", "iceberg.catalog.credential": "a:b"]) == [token])
    }

    @Test func `a setting for S3 causes a warning only with a local warehouse`() {
        let base = ["iceberg.catalog.type": "hadoop", "iceberg.catalog.s3.endpoint": "http://s3"]
        #expect(ineffective(["iceberg.catalog.warehouse": "s3://b"], base: base).isEmpty)
        #expect(
            ineffective(["iceberg.catalog.warehouse": "/lake"], base: base) == [
                "iceberg.catalog.s3.endpoint"
            ])
    }
}
