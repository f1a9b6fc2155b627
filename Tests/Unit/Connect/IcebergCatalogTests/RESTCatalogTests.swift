import Bytes
import ConnectAPI
import IcebergFormat
import Ports
import Testing
import TextFormats

@testable import IcebergCatalog

struct RESTCatalogTests {
    private func response(_ status: Int, _ body: String) -> RESTResponse {
        RESTResponse(
            http: HTTPClientResponse(status: status, body: SharedBytes(utf8: body)),
            request: "POST /t", secrets: ["hunter2"])
    }

    @Test func `the URL of a table follows the server's defaults and overrides`() throws {
        let config = try JSONValue(
            parsing: #"{"defaults": {"a": "1", "b": "1"}, "overrides": {"prefix": "c/arn%3Ax|y"}}"#)
        var properties = CatalogProperties(values: ["b": "2", "prefix": "mine"])
            .applying(serverConfig: config)
        #expect([properties["a"], properties["b"]] == ["1", "2"])
        let table = TableIdentifier(namespace: ["a", "b c"], name: "t/1")
        #expect(
            try RESTPaths(uri: "http://h", properties: properties).table(table)
                == "http://h/v1/c/arn%3Ax%7Cy/namespaces/a%1Fb%20c/tables/t%2F1")
        properties.values = ["namespace-separator": "%2E"]
        #expect(
            try RESTPaths(uri: "http://h", properties: properties).tables(beside: table)
                == "http://h/v1/namespaces/a.b%20c/tables")
    }

    @Test(arguments: [(400, false), (403, false), (429, true), (500, true), (504, true)])
    func `an error response has the server's message without secrets`(
        status: Int, isRetriable: Bool
    ) {
        let error = response(status, #"{"error": {"type": "Bad", "message": "not hunter2"}}"#).error
        #expect(error.isRetriable == isRetriable)
        #expect(error.message.hasSuffix("Bad: not [hidden]"))
    }

    @Test func `a 404 is retriable unless it has the error body of a catalog`() throws {
        let missing = response(404, #"{"error": {"type": "NoSuchTableException", "code": 404}}"#)
        #expect(try missing.rejectingForeignNotFound().status == 404)
        for body in ["", "<html>", #"{"error": "Not Found"}"#] {
            let error = #expect(throws: ConnectError.self) {
                try response(404, body).rejectingForeignNotFound()
            }
            #expect(error?.isRetriable == true)
        }
    }

    @Test func `an OAuth token is requested with the credential and renewed before it expires`()
        throws
    {
        let request = OAuthToken.request(url: "http://h", credential: "id:a:b&c", scope: nil)
        #expect(
            request.body?.utf8
                == "grant_type=client_credentials&client_id=id&client_secret=a%3Ab%26c&scope=catalog"
        )
        let token = try OAuthToken(
            response(200, #"{"access_token": "t", "expires_in": 100}"#), requestTime: .seconds(5))
        #expect(token.renewalTime == .seconds(85))
    }

    @Test func `vended credentials with the longest prefix replace the configured credentials`()
        throws
    {
        let result = try JSONValue(
            parsing: """
                {"config": {"s3.endpoint": "http://s3"}, "storage-credentials": [
                 {"prefix": "s3://b/t",
                  "config": {"s3.access-key-id": "long", "s3.session-token-expires-at-ms": "61000"}},
                 {"prefix": "s3://b", "config": {"s3.access-key-id": "short"}}]}
                """)
        let access = TableAccess(loadResult: result, nowMillis: 1_000)
        let base = CatalogProperties(values: ["s3.access-key-id": "own", "s3.session-token": "own"])
        #expect(access.properties(for: "s3://b/t/f", over: base)["s3.access-key-id"] == "long")
        #expect(access.properties(for: "s3://b/t/f", over: base)["s3.session-token"] == nil)
        #expect(access.properties(for: "s3://c/f", over: base)["s3.access-key-id"] == "own")
        #expect(access.renewalDelay == .seconds(30))
    }

    @Test func `the settings reject unsupported catalogs and list the settings without effect`()
        throws
    {
        let error = #expect(throws: ConnectError.self) { try CatalogSettings([:]) }
        #expect(error?.remedy?.contains("iceberg.catalog.type=rest") == true)
        var settings = [
            "iceberg.catalog.type": "rest", "iceberg.catalog.uri": "http://h/",
            "iceberg.catalog.header.X": "1", "iceberg.catalog.clients": "2", "topics": "t",
        ]
        let effective = try CatalogSettings(settings).effectiveNames
        #expect(Set(settings.keys).subtracting(effective) == ["iceberg.catalog.clients", "topics"])
        settings["iceberg.catalog.uri"] = "http://user:password@h"
        #expect(throws: ConnectError.self) { try CatalogSettings(settings) }
    }
}
