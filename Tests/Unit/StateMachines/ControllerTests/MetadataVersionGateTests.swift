import Controller
import Metadata
import Model
import TestSupport
import Testing

@Suite("Controller operations that require a metadata.version of Kafka 4.4")
struct MetadataVersionGateTests {
    private func makeCluster(at level: Int16) throws -> ControllerFixture {
        var cluster = ControllerFixture(metadataVersion: level)
        for id in [BrokerID(100), BrokerID(101)] {
            let registration = ControllerRegistration(
                id: id, incarnationID: UUID(high: 1, low: 1),
                endpoints: [Endpoint(listener: "CONTROLLER", host: "c", port: 9_093)],
                features: BootstrapRecords.supported)
            cluster.applyResult(try cluster.controller.registerController(registration))
        }
        return cluster
    }

    private func errorCode(unregistering id: BrokerID, in cluster: ControllerFixture) -> ErrorCode {
        do {
            _ = try cluster.controller.unregisterController(id)
            return .none
        } catch {
            return error.code
        }
    }

    @Test func `a registered standby controller can be unregistered from 4.4-IV2`() throws {
        #expect(errorCode(unregistering: 101, in: try makeCluster(at: 32)) == .unsupportedVersion)
        var cluster = try makeCluster(at: 33)
        #expect(errorCode(unregistering: 100, in: cluster) == .invalidRequest)
        cluster.applyResult(try cluster.controller.unregisterController(101))
        #expect(cluster.image.allControllers.map(\.id) == [100])
        #expect(errorCode(unregistering: 101, in: cluster) == .controllerIdNotRegistered)
    }

    @Test(arguments: [31, 32] as [Int16])
    func `an ACL for a CIDR range requires 4.4-IV1`(level: Int16) throws {
        var cluster = try makeCluster(at: level)
        let rule = AclBinding(.deny, "User:ann", from: "10.0.0.0/8", .read, on: .topic, "t")
        let errors = cluster.applyResult(try cluster.controller.createAcls([rule]))
        #expect(errors.map { $0?.code } == [level < 32 ? .unsupportedVersion : nil])
    }

    @Test func `a downgrade from 4.4-IV0 is lossless and one from 4.4-IV1 or 4.4-IV2 is not`() {
        let losses = (31...33).map {
            MetadataVersion($0).losesMetadata(at: MetadataVersion($0 - 1))
        }
        #expect(losses == [false, true, true])
    }

    @Test func `each release has one default level of share.version`() {
        func levels(at release: Int16) -> [Int16] {
            BootstrapRecords.levels(at: MetadataVersion(release))
                .filter { $0.name == FeatureName.shareVersion }.map(\.level)
        }
        #expect(levels(at: 30) == [1] && levels(at: 31) == [2])
    }
}
