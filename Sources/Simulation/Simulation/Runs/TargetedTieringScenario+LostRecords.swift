internal import Bytes
internal import InvariantChecking
internal import Model
internal import Ports
internal import Records
internal import SimulatedIO

/// The sequences in which incomplete or late metadata could make a leader delete the only copy of some records, or
/// expose aborted records.
extension TargetedTieringScenario {
    /// Deletes the metadata topic, and restores all its records except the record that finishes the last copy. The
    /// leader must keep the objects of that copy.
    func loseEndOfCopy() {
        waitUntilAllIsRemote()
        guard let source = metadataPartitions.first(where: { !values(of: $0).isEmpty }) else {
            return require(false, .clusterRecovers, "the metadata topic has no records")
        }
        let (records, deletedKey) = (values(of: source), cluster.checker.key(of: source))
        tiered.restartWithEmptyMetadataTopic(using: workload.admin)
        cluster.waitUntil("the metadata topic is recreated") {
            cluster.checker.key(of: source) != deletedKey && !tiered.inSync(source).isEmpty
        }
        tiered.produce(records.dropLast(), to: source, using: workload.admin)
        // A leader deletes an unfinished copy after ten task intervals.
        advance(milliseconds: 5_000...6_000)
        tiered.produce(records.suffix(1), to: source, using: workload.admin)
        verifyRecords()
    }

    /// Tests that the replicas keep their local segments while the leader deletes the remote copies of these segments
    /// (docs/design/tiered-storage.md).
    ///
    /// The test stops one follower, and disables tiered storage for the topic. The leader then takes two steps: it
    /// announces the deletion in `__remote_log_metadata`, and it deletes the remote segments. The test delays one of
    /// these steps by making appends to `__remote_log_metadata` fail. During the delay, the test enables tiered storage
    /// again.
    ///
    /// - Round 1 kills the follower, and delays the announcement.
    /// - Round 2 kills the follower, and delays the deletion.
    /// - Round 3 pauses the follower, and delays the deletion.
    func enableDuringDeletion() {
        let (replicas, outsider) = moveReplicasOffOneBroker()
        let (admin, metadataTopic) = (workload.admin, Identifier.remoteLogMetadataTopic)
        for (delaysWithdrawal, pauses) in [(true, false), (false, false), (false, true)] {
            uploadSegmentsThatStayLocal()
            // The outsider is a replica of the metadata topic, and the last replica is not.
            outsider.kill()
            if pauses { replicas.last?.pause() } else { replicas.last?.kill() }
            cluster.waitUntil("the stopped brokers have left the ISRs") {
                (metadataPartitions + [partition]).allSatisfy { tiered.inSync($0).count == 2 }
            }
            if delaysWithdrawal { configure(metadataTopic, "min.insync.replicas", "3") }
            configure(workload.topic, "remote.log.delete.on.disable", "true")
            let count = metadataRecordCount
            admin.configure(workload.topic, "remote.storage.enable", "false")
            if !delaysWithdrawal {
                _ = cluster.time.advance(atMost: .seconds(5)) { metadataRecordCount > count }
                configure(metadataTopic, "min.insync.replicas", "3")
            }
            advance(milliseconds: 1_000...1_500)
            configure(workload.topic, "remote.storage.enable", "true")
            configure(workload.topic, "remote.log.delete.on.disable", "false")
            configure(workload.topic, "local.retention.bytes", "0")
            if pauses { replicas.last?.resume() } else { replicas.last?.start() }
            cluster.waitUntil("the stopped replica has joined the ISR") { inSync.count == 3 }
            advance(milliseconds: 1_000...1_500)
            require(
                metadataRecordCount == count + (delaysWithdrawal ? 0 : 1), .clusterRecovers,
                "the intended append to the metadata topic was not delayed")
            cluster.waitUntilHealthy()
            advance(milliseconds: 2_000...3_000)
            configure(metadataTopic, "min.insync.replicas", "2")
        }
        verifyRecords()
    }

    /// Deletes all records, suspends local retention, and waits until several new segments are uploaded.
    private func uploadSegmentsThatStayLocal() {
        waitUntilAllIsRemote()
        deleteRecords(below: committedEnd)
        configure(workload.topic, "local.retention.bytes", "-2")
        let uploadCount = tiered.invariants.uploadCount
        startProducer()
        cluster.waitUntil("segments are uploaded") {
            tiered.invariants.uploadCount > uploadCount + 2
        }
        stopProducers()
        advance(milliseconds: 1_000...1_500)
    }

    /// Checks that the replicas keep the remote records if the topic loses its tiered storage configs, as can happen
    /// when old cluster metadata is restored (docs/design/tiered-storage.md).
    ///
    /// The scenario stops all replicas of the topic, turns off `remote.storage.enable` and
    /// `remote.log.delete.on.disable`, and restarts the replicas.
    func loseTieringConfigs() {
        let (replicas, outsider) = moveReplicasOffOneBroker()
        waitUntilAllIsRemote()
        for node in replicas { node.kill() }
        cluster.waitUntil("the partition has no leader") { inSync.isEmpty }
        // The controller requires the confirmation, but no replica is running while the confirmation is set.
        configure(workload.topic, "remote.log.delete.on.disable", "true", through: outsider)
        configure(workload.topic, "remote.storage.enable", "false", through: outsider)
        configure(workload.topic, "remote.log.delete.on.disable", "false", through: outsider)
        cluster.waitUntilHealthy()
        startProducer()
        advance(milliseconds: 3_000...4_000)
        configure(workload.topic, "remote.storage.enable", "true")
        verifyRecords()
    }

    /// Tests that an aborted transaction stays aborted when its abort marker is lost (docs/design/tiered-storage.md).
    ///
    /// The transaction's record is uploaded to the bucket, but the abort marker is only on the brokers' disks. A
    /// replica with an empty disk then becomes the leader, so the marker is lost. Finally, a producer with the same
    /// transactional ID commits a new transaction. That commit must not include the aborted record.
    func loseAbortMarker() {
        let recordEnd = abandonTransaction(length: .minutes(10))
        cluster.waitUntil("the transaction has timed out, and its record is only in the bucket") {
            tiered.localStart(of: partition) >= recordEnd
        }
        advance(milliseconds: 1_000...1_500)
        guard let elected = inSync.first else { return }
        elected.replaceDisk()
        cluster.waitUntil("the emptied replica has left the ISR") { inSync.count == 2 }
        tiered.elect(elected, .emptyDisk, in: partition, of: workload)
        cluster.waitUntilHealthy()
        let successor = tiered.makeTransactionalProducer(
            id: 0, incarnation: 1, workload, transactionLength: nil)
        successor.start()
        finish(successor)
        verifyTransactions()
    }

    /// Assigns the partition to three of the four brokers. The metadata topic is assigned to the first two of these
    /// replicas, and to the fourth broker, which is the outsider.
    private func moveReplicasOffOneBroker() -> (replicas: [SimulatedNode], outsider: SimulatedNode)
    {
        var replicas = tiered.brokers
        let outsider = replicas.remove(at: cluster.randomInt(0...3))
        let metadataReplicas = (replicas.prefix(2) + [outsider]).map(\.id)
        workload.admin.assign(replicas.map(\.id), to: partition)
        for each in metadataPartitions { workload.admin.assign(metadataReplicas, to: each) }
        cluster.waitUntil("the partitions are reassigned") {
            inSync.map(\.id).sorted() == replicas.map(\.id)
                && metadataPartitions.allSatisfy {
                    cluster.checker.inSync($0).sorted() == metadataReplicas.sorted()
                }
        }
        return (replicas, outsider)
    }

    /// Sets a topic config, and waits for the response.
    private func configure(
        _ topic: Identifier, _ name: String, _ value: String, through node: SimulatedNode? = nil
    ) {
        workload.admin.configure(topic, name, value, through: node?.id)
        cluster.waitUntil("\(name) is changed") { workload.admin.isIdle }
    }

    /// The number of committed records in the metadata topic.
    private var metadataRecordCount: Int64 {
        metadataPartitions.reduce(0) { $0 + cluster.checker.committedEnd(of: $1).rawValue }
    }

    /// Returns the values of the records in the leader's log of a partition.
    private func values(of partition: TopicPartition) -> [SharedBytes] {
        guard let leader = tiered.inSync(partition).last else { return [] }
        var values: [SharedBytes] = []
        for path in leader.paths(of: partition, endingIn: ".log").sorted() {
            var batches = RecordBatchSequence(leader.disk.bytes(of: path) ?? .empty)
            do throws(RecordBatchError) {
                while let batch = try batches.next() {
                    var cursor = try batch.records()
                    while let record = try cursor.next() { values.append(record.value ?? .empty) }
                }
            } catch {
                require(false, .clusterRecovers, "\(path) cannot be read: \(error)")
            }
        }
        return values
    }
}
