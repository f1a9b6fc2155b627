internal import Bytes
internal import ClientRuntime
internal import Compression
internal import Model
internal import Ports
internal import Records
internal import SimulatedIO
internal import Wire
internal import WireMessages

/// The sequences in which incomplete or late metadata could make a leader delete the only copy of some records.
extension TargetedTieringScenario {
    /// Deletes the metadata topic, and restores all its records except the record that finishes the last copy. The
    /// leader must keep the objects of that copy.
    func loseEndOfCopy() {
        waitUntilAllIsRemote()
        guard let source = metadataPartitions.first(where: { !values(of: $0).isEmpty }) else {
            return require(false, .clusterRecovers, "the metadata topic has no records")
        }
        let records = values(of: source)
        restartWithEmptyMetadataTopic()
        tiered.waitUntil("the metadata topic is recreated") { !tiered.inSync(source).isEmpty }
        produce(records.dropLast(), to: source)
        // A leader deletes an unfinished copy after ten task intervals.
        advance(milliseconds: 5_000...6_000)
        produce(records.suffix(1), to: source)
        verifyRecords()
    }

    /// Disables tiered storage while appends to the metadata topic are retried, and enables it again before the
    /// deletions are committed. The replicas must keep the local records of the deleted segments (decision 0298).
    func enableDuringDeletion() {
        let admin = workload.admin
        func configure(_ topic: Identifier, _ name: String, _ value: String) {
            admin.configure(topic, name, value)
            tiered.waitUntil("\(name) is changed") { admin.isIdle }
        }
        var replicas = tiered.brokers
        let outsider = replicas.remove(at: cluster.randomInt(0...3))
        let metadataReplicas = (replicas.prefix(2) + [outsider]).map(\.id)
        admin.assign(replicas.map(\.id), to: partition)
        for each in metadataPartitions { admin.assign(metadataReplicas, to: each) }
        tiered.waitUntil("the partitions are reassigned") {
            inSync.map(\.id).sorted() == replicas.map(\.id)
                && metadataPartitions.allSatisfy {
                    cluster.checker.inSync($0).sorted() == metadataReplicas.sorted()
                }
        }
        waitUntilAllIsRemote()
        deleteRecords(below: committedEnd)
        configure(workload.topic, "local.retention.bytes", "-2")
        let uploadCount = tiered.invariants.uploadCount
        startProducer()
        tiered.waitUntil("segments are uploaded") {
            tiered.invariants.uploadCount > uploadCount + 2
        }
        stopProducers()
        configure(TieredCluster.metadataTopic, "min.insync.replicas", "3")
        outsider.kill()
        tiered.waitUntil("the killed broker has left the ISR") {
            metadataPartitions.allSatisfy { tiered.inSync($0).count == 2 }
        }
        configure(workload.topic, "remote.log.delete.on.disable", "true")
        configure(workload.topic, "remote.storage.enable", "false")
        advance(milliseconds: 1_000...1_500)
        configure(workload.topic, "remote.storage.enable", "true")
        configure(workload.topic, "local.retention.bytes", "0")
        advance(milliseconds: 1_000...1_500)
        outsider.start()
        tiered.waitUntilHealthy()
        advance(milliseconds: 2_000...3_000)
        verifyRecords()
    }

    /// Returns the values of the records in the leader's log of a partition.
    private func values(of partition: TopicPartition) -> [SharedBytes] {
        guard let leader = tiered.inSync(partition).last else { return [] }
        var values: [SharedBytes] = []
        for path in tiered.paths(of: partition, on: leader, endingIn: ".log").sorted() {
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

    /// Appends `values` to a partition in one batch, and waits for the acknowledgement.
    private func produce(_ values: ArraySlice<SharedBytes>, to partition: TopicPartition) {
        guard let leader = tiered.inSync(partition).last,
            let key = cluster.checker.key(of: partition)
        else { return require(false, .clusterRecovers, "\(partition) has no leader") }
        var batch = RecordBatchBuilder()
        for value in values {
            batch.append(timestamp: cluster.time.wallTime, key: nil, value: value)
        }
        var data = ProduceRequest.PartitionProduceData(index: key.partition)
        do throws(CompressionError) {
            data.records = try batch.finish()
        } catch {
            preconditionFailure("cannot build an uncompressed batch: \(error)")
        }
        var topic = ProduceRequest.TopicProduceData(
            topicID: key.topicID.uuid, partitionData: [data])
        topic.name = partition.topic
        let request = ProduceRequest(acks: -1, timeoutMs: 5_000, topicData: [topic])
        workload.admin.perform("restore \(partition)", request, to: .node(leader.id)) {
            $0.responses.first?.partitionResponses.first?.errorCode ?? .unknownServerError
        }
        tiered.waitUntil("the records are restored") { workload.admin.isIdle }
    }
}
