import Bytes
import HTTP
import Ports
import Testing

@Suite("OriginPolicy")
struct OriginPolicyTests {
    private func policy(
        for audience: OriginPolicy.Audience = .programs, boundTo host: String = "0.0.0.0",
        origins: [String] = []
    ) -> OriginPolicy {
        OriginPolicy(
            for: audience, boundHost: host, allowedHosts: ["Own.Example"], settingName: "hosts",
            crossOrigin: OriginPolicy.CrossOriginRules(origins: origins, methods: "GET, PUT"))
    }

    private func accepts(_ policy: OriginPolicy, _ method: String, _ headers: [String: String])
        throws -> Bool
    {
        let request = try #require(
            HTTPRequest(
                method: method, target: "/", headers: headers.map { HTTPHeaderField($0, $1) }))
        do {
            try policy.checkHost(of: request)
            try policy.checkOrigin(of: request)
            return true
        } catch {
            return false
        }
    }

    @Test(arguments: [
        "registry:8081", "registry.kafka.svc", "registry.kafka.svc.cluster.local.:8081",
        "host.docker.internal", "own.example:1", "10.0.0.1", "[::1]:8081",
    ])
    func `an API accepts addresses, its own names and names that have no public DNS record`(
        host: String
    ) throws {
        #expect(try accepts(policy(boundTo: "127.0.0.1"), "GET", ["Host": host]))
    }

    @Test(arguments: [
        "evil.example", "svc.evil.example", "evilsvc.example", "localhost.evil.example", "example.",
        "",
    ])
    func `an API on a loopback address rejects a public name from every client`(host: String) throws
    {
        let headers = ["Host": host, "User-Agent": "curl/8"]
        #expect(try !accepts(policy(boundTo: "127.0.0.1"), "GET", headers))
    }

    @Test func `an API on a public address accepts an unknown name only from an HTTP library`()
        throws
    {
        let library = ["Host": "registry.example", "User-Agent": "Java/21"]
        #expect(try accepts(policy(), "GET", library))
        for browser in [
            ["User-Agent": "Mozilla/5.0"], ["Accept-Language": ""],
            ["Origin": "http://registry.example"], ["Sec-Fetch-Site": "same-origin"],
        ] {
            #expect(try !accepts(policy(), "GET", library.merging(browser) { $1 }))
        }
    }

    @Test func `a service for browsers accepts only its configured names`() throws {
        let results = try ["own.example", "registry", "registry.example"].map {
            try accepts(policy(for: .browsers), "GET", ["Host": $0, "User-Agent": "curl/8"])
        }
        #expect(results == [true, false, false])
    }

    @Test func `another origin may use only the methods of the cross-origin rules`() throws {
        let cors = policy(origins: ["https://ui"])
        let results = try [
            ("PUT", "https://ui"), ("OPTIONS", "https://ui"), ("POST", "https://ui"),
            ("GET", "https://other"), ("GET", "null"),
        ].map { try accepts(cors, $0, ["Host": "localhost", "Origin": $1]) }
        #expect(results == [true, true, false, false, false])
    }

    @Test func `allowing all origins does not turn off the check of the host`() throws {
        let headers = ["Host": "evil.example", "Origin": "http://evil.example"]
        #expect(try !accepts(policy(origins: ["*"]), "PUT", headers))
    }
}
