import Model
import Ports
import Testing

@testable import Networking

@Suite("Replacement of TLS stores")
struct TLSReplacementTests {
    private static let serverOnly = "extendedKeyUsage=serverAuth"
    private static let clientOnly = "extendedKeyUsage=clientAuth"
    private let certificates: TestCertificateAuthority

    init() throws { certificates = try TestCertificateAuthority() }

    private func settings(
        _ role: TLSSettings.Role, _ clientAuth: TLSSettings.ClientCertificate = .required,
        usage: String? = nil
    ) throws -> TLSSettings {
        var settings = certificates.settings(try certificates.make("node", usage: usage))
        (settings.role, settings.clientCertificate) = (role, clientAuth)
        settings.verifiesOwnCertificate = role == .controller || role == .interBroker
        return settings
    }

    /// Returns the reason why `next` cannot replace `previous`, or nil if it can.
    private func rejection(of next: TLSSettings, after previous: TLSConfigSnapshot) -> String? {
        do throws(TLSError) {
            try TLSConfigSnapshot(next).validateReplacement(after: previous, isStoredChange: false)
            return nil
        } catch {
            return error.description
        }
    }

    @Test(
        arguments: [
            (.interBroker, .required, serverOnly, false),
            (.interBroker, .requested, serverOnly, false),
            (.interBroker, .none, serverOnly, true), (.interBroker, .none, clientOnly, false),
            (.controller, .required, serverOnly, false), (.controller, .none, serverOnly, true),
            (.server, .required, serverOnly, true), (.server, .none, clientOnly, false),
            (.server, .none, "keyUsage=keyAgreement", false),
            (.client, .none, clientOnly, true), (.client, .none, serverOnly, false),
        ] as [(TLSSettings.Role, TLSSettings.ClientCertificate, String, Bool)])
    func `a renewed certificate must keep the key usages that its endpoint needs`(
        role: TLSSettings.Role, clientAuth: TLSSettings.ClientCertificate, usage: String,
        isAccepted: Bool
    ) throws {
        let previous = try TLSConfigSnapshot(try settings(role, clientAuth))
        let next = try settings(role, clientAuth, usage: usage)
        #expect((rejection(of: next, after: previous) == nil) == isAccepted)
    }

    @Test func `a certificate without clientAuth stops a broker's start, but not a controller's`()
        throws
    {
        let broker = try settings(.interBroker, usage: Self.serverOnly)
        #expect(throws: TLSError.self) { try TLSConfigSnapshot(broker) }
        let controller = try TLSConfigSnapshot(try settings(.controller, usage: Self.serverOnly))
        let renewed = try settings(.controller, usage: Self.serverOnly)
        #expect(rejection(of: renewed, after: controller) == nil)
    }

    @Test(arguments: [TLSSettings.Role.interBroker, .controller])
    func `a node changes its CA only in steps that keep its peers connected`(role: TLSSettings.Role)
        throws
    {
        let other = try TestCertificateAuthority(name: "Other")
        try certificates.run("cat ca.pem \(other.path)/ca.pem > both.pem")
        var steps = [try settings(role)]
        for change: (inout TLSSettings) throws -> Void in [
            { $0.trustStore = .pemFile("\(certificates.path)/both.pem", password: nil) },
            { $0.keyStore = try other.make("node") }, { $0.trustStore = other.authority },
        ] {
            steps.append(steps[steps.count - 1])
            try change(&steps[steps.count - 1])
        }
        for from in steps.indices {
            let previous = try TLSConfigSnapshot(steps[from])
            for to in steps.indices {
                let isAccepted = rejection(of: steps[to], after: previous) == nil
                #expect(isAccepted == (abs(to - from) <= 1), "from step \(from) to step \(to)")
            }
        }
        withExtendedLifetime(other) {}
    }

    @Test func `a restarted node applies a stored change of its CA in one step`() throws {
        let file = try settings(.interBroker)
        let other = try TestCertificateAuthority(name: "Other")
        var stored = file
        (stored.keyStore, stored.trustStore) = (try other.make("node"), other.authority)
        let context = try LinuxTransport().makeTLSContext(file)
        let results = BlockingTestQueue<TLSReloadResult>()
        context.reload(stored, validateOnly: true) { results.put($0) }
        #expect(try results.take() != .reloaded)
        context.reload(stored, validateOnly: false) { results.put($0) }
        #expect(try results.take() == .reloaded)
        withExtendedLifetime(other) {}
    }

    @Test func `a trust store cannot be added to a running listener`() throws {
        let next = try settings(.server)
        var previous = next
        previous.trustStore = nil
        let reason = rejection(of: next, after: try TLSConfigSnapshot(previous))
        #expect(reason?.contains("cannot be added") == true)
    }
}
