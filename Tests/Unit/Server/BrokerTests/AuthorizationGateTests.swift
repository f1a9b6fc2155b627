import Bytes
import Model
import Testing
import Wire

@testable import KafkaAPIs
@testable import RequestDispatch
@testable import ServerCore

@Suite("ACL checks and client addresses")
struct AuthorizationGateTests {
    @Test func `every supported API has an authorization check, and no other API has one`() {
        let served = Set(APITable.supported.entries.map(\.key))
        #expect(served == Set(AuthorizationGate.all.keys))
    }

    @Test(
        arguments: [
            ("10.0.0.7:4711", "10.0.0.7"), ("10.0.0.7", "10.0.0.7"), ("::1", "0:0:0:0:0:0:0:1"),
            ("[::1]:4711", "0:0:0:0:0:0:0:1"),
            ("[fe80::a:0:b%eth0]:1", "fe80:0:0:0:0:a:0:b"),
            ("[2001:db8::]:1", "2001:db8:0:0:0:0:0:0"),
            ("[1:2:3:4:5:6:7:8]:1", "1:2:3:4:5:6:7:8"), ("[::]:1", "0:0:0:0:0:0:0:0"),
        ])
    func `a client address is formatted as an ACL host and round-trips through its byte form`(
        peer: String, host: Identifier
    ) {
        #expect(PeerAddress.aclHost(of: peer) == host)
        #expect(PeerAddress.text(of: PeerAddress.bytes(of: peer)) == host.text)
    }

    @Test(arguments: ["", "nowhere", "nowhere:1", "[1:2:3]:1", "1.2.3:4", "[1:2:3:4:5:6:7:8:9]:1"])
    func `an invalid client address is encoded as empty bytes`(peer: String) {
        #expect(PeerAddress.bytes(of: peer) == .empty)
    }
}
