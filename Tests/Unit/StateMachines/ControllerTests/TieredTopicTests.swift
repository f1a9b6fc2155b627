import Metadata
import Model
import TestSupport
import Testing

@testable import Controller

@Suite("Tiered topics in the controller")
struct TieredTopicTests {
    private var cluster = ControllerFixture(
        fileSettings: [
            "remote.log.storage.system.enable": "true", "deleted.topic.retention.ms": "0",
        ])
    private let id = TopicID(UUID(high: 7, low: 7))

    /// Returns the error of the request, or nil if the topic was created.
    private mutating func attach(_ name: Identifier, id: TopicID, epoch: LeaderEpoch = 9)
        -> ErrorCode?
    {
        var topic = NewTopic(name: name, configs: [("remote.storage.enable", "true")])
        topic.attachment = (id, epoch)
        let result = cluster.controller.createTopics([topic], validateOnly: false)
        return rejection { _ = try cluster.applyResult(result)[0].outcome.get() }
    }

    @Test
    mutating func
        `an attached topic gets the requested ID and leader epoch, unless they are unusable`()
        throws
    {
        try cluster.start([1])
        #expect(attach("t", id: id) == nil)
        #expect(cluster.image.topic(id)?.partition(0)?.leaderEpoch == 9)
        let unused = TopicID(UUID(high: 8, low: 8))
        let errors = [
            attach("u", id: id), attach("u", id: .zero), attach("u", id: unused, epoch: 0),
            attach("u", id: unused, epoch: LeaderEpoch(Int32.max)),
        ]
        #expect(errors.allSatisfy { $0 == .invalidRequest })
    }

    @Test
    mutating func
        `the metadata keeps the IDs of deleted tiered topics, which cannot be attached again`()
        throws
    {
        try cluster.start([1])
        #expect(attach("t", id: id) == nil)
        let plain = try cluster.create("plain", [[1]])
        let result = try cluster.controller.deleteTopics([.id(id), .id(plain)], at: cluster.date)
        cluster.applyResult(result)
        let recorded = cluster.image.config(
            "remote.log.storage.deleted.topics", of: ConfigResource(.broker, ""))
        #expect(recorded == id.description)
        #expect(attach("t", id: id) == .invalidRequest)
    }

    @Test mutating func `the metadata keeps more deleted tiered topics than fit into one config`()
        throws
    {
        try cluster.start([1])
        let ids = (1...2_100).map { TopicID(UUID(high: 7, low: $0)) }
        for group in [ids[..<1_050], ids[1_050...]] {
            for id in group {
                #expect(attach(Identifier("t\(id.uuid.low)"), id: id) == nil)
            }
            cluster.applyResult(
                try cluster.controller.deleteTopics(group.map { .id($0) }, at: cluster.date))
        }
        let allBrokers = ConfigResource(.broker, "")
        cluster.applyResult(
            cluster.controller.replaceConfigs([(allBrokers, [])], validateOnly: false))
        #expect(DeletedTieredTopics.ids(in: cluster.image) == Set(ids.map(\.description)))
        let values = cluster.image.dictionary(of: allBrokers).values
        #expect(values.allSatisfy { $0.utf8.count <= Int(Int16.max) })
    }
}
