import MartletClient

extension Scenario {
    /// The admin client manages ACLs, quotas and reassignments. The cluster has an authorizer and only the broker 1.
    func operations() async throws {
        let topic = try await topic()
        try await kafka.withAdmin { admin in
            let acls =
                ACL.Operation.allCases.map {
                    ACL(.allow, "User:\(id)", $0, on: .group, named: id, isPrefix: true)
                }
                + [ACL(.deny, "User:\(id)", .read, on: .topic, named: id, host: "10.0.0.1")]
            try await admin.createACLs(acls)
            try await waitUntil {
                Set(try await admin.listACLs(principal: "User:\(id)")) == Set(acls)
            }
            try expect(try await admin.listACLs(principal: "User:other"), [])
            try expect(
                Set(try await admin.deleteACLs(Array(acls.dropFirst()))), Set(acls.dropFirst()))
            try await waitUntil { try await admin.listACLs() == [acls[0]] }

            let entity = QuotaEntity(user: .named(id), clientID: .default)
            try await admin.alterQuotas(of: entity, ["producer_byte_rate": 1024])
            try await waitUntil {
                try await admin.listQuotas() == [entity: ["producer_byte_rate": 1024]]
            }
            try await admin.alterQuotas(of: entity, ["producer_byte_rate": nil])
            try await waitUntil { try await admin.listQuotas().isEmpty }

            try await admin.reassign(topic.first, to: [1])
            try expect(try await admin.listReassignments(), [:])
            let unknown = try await expectError(.rejected) {
                try await admin.reassign(topic.first, to: [99])
            }
            try expect(unknown.protocolError, "INVALID_REPLICA_ASSIGNMENT")
            let idle = try await expectError(.rejected) {
                try await admin.cancelReassignment(of: topic.first)
            }
            try expect(idle.protocolError, "NO_REASSIGNMENT_IN_PROGRESS")
        }
    }

    /// A consumer still commits and leaves its group if `stop` is called again while the consumer is closing.
    func repeatedStop() async throws {
        let topic = try await topic(count: 3)
        try await withThrowingTaskGroup { group in
            try await kafka.withConsumer(of: topic, group: id) { consumer in
                for try await record in consumer.records where record.value == 2 {
                    group.addTask {
                        await waitUntil {
                            consumer.stop()
                            return Task.isCancelled
                        }
                    }
                }
            }
            group.cancelAll()
        }
        try expect(try await committedOffset(topic), 3)
        try expect(try await kafka.withAdmin { try await $0.describeConsumerGroup(id).members }, [])
    }
}
