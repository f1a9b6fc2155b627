internal import Bytes
internal import ClientRuntime
internal import InvariantChecking
internal import Model
internal import Ports

/// A `read_committed` consumer that stores every record that it receives. It also fetches the committed offsets of the
/// simulated application's consumer groups.
final class CommittedReader: @unchecked Sendable {
    // SAFETY: The whole simulation runs on a single thread.

    private(set) var contents = SiteContents()
    private let cluster: SimulatedCluster
    private let host: SimulatedClientHost
    private let partitions: [TopicPartition]
    private var consumer: LoopConsumer?
    private var pendingGroups = [BankApplication.auditGroup, Application.queueGroup]

    init(of partitions: [TopicPartition], in cluster: SimulatedCluster) {
        (self.cluster, self.partitions, host) = (cluster, partitions, cluster.makeClient())
        host.runtime.loop.post { [self] in
            var settings = ConsumerConfiguration()
            (settings.isolationLevel, settings.offsetReset) = (.readCommitted, .earliest)
            consumer = host.makeConsumer(settings)
            consumer?.onRecords = { [unowned self] in take() }
            consumer?.assign(partitions.map { ($0, .reset(.earliest)) })
            readOffsets(with: LoopAdmin(host.configuration, runtime: host.runtime))
        }
    }

    /// The name of the first partition that the reader has not read to its end. If all partitions are read, the name of
    /// the first group whose offsets the reader has not fetched yet. The value is nil if nothing is left to read.
    var unfinished: String? {
        let partition = partitions.first {
            (consumer?.position(of: $0) ?? Offset.none) != cluster.checker.uncheckedLogEnds[$0]
        }
        return partition?.description ?? pendingGroups.first?.text
    }

    func stop() { host.losePower() }

    private func take() {
        do throws(ClientError) {
            for chunk in try consumer?.take() ?? [] {
                try chunk.forEachRecord {
                    contents.logs[chunk.partition, default: []].append(
                        .init(offset: $0.offset, key: $0.key?.utf8, value: $0.value?.utf8 ?? ""))
                }
            }
        } catch {
            cluster.timeline.add("reader: \(error)")
        }
    }

    private func readOffsets(with admin: LoopAdmin) {
        guard let group = pendingGroups.first else { return admin.close() }
        admin.committedOffsets(of: group, partitions: nil, requireStable: false) { [self] result in
            if let offsets = result.value {
                contents.groupOffsets.merge(offsets.mapValues(\.offset)) { $1 }
                pendingGroups.removeFirst()
            }
            let loop = host.runtime.loop
            loop.scheduleTimer(at: loop.now + .milliseconds(20)) { [self] in
                readOffsets(with: admin)
            }
        }
    }
}
