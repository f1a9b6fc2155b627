import Glibc
import MartletClient

extension Scenario {
    /// Invalid settings, arguments and records cause errors that identify them.
    func badInput() async throws {
        let long = String(repeating: "x", count: 40_000)
        for (key, value) in [
            ("bootstrap.servers", "nowhere"), ("acks", "2"), ("linger.ms", "-1"),
            ("client.id", long),
            ("security.protocol", "TLS"), ("group.id", ""), ("enable.auto.commit", "maybe"),
        ] {
            try await expectError(.invalidConfiguration) {
                _ = try client { $0.properties[key] = value }
            }
        }
        // A weaker `acks` turns idempotence off, unless the application requests idempotence explicitly.
        let weak = ["acks": "1", "max.in.flight.requests.per.connection": "10"]
        _ = try client { $0.properties.merge(weak) { $1 } }
        try await expectError(.invalidConfiguration) {
            _ = try client {
                $0.properties.merge(["acks": "1", "enable.idempotence": "true"]) { $1 }
            }
        }
        try expect(try client { $0.properties["lingr.ms"] = "1" }.configurationWarnings.count, 1)
        let topic = try await topic(count: 1)
        let raw = KafkaTopic<String, [UInt8]>(topic.name)
        try await kafka.withProducer { producer in
            try await expectError(.invalidArgument) {
                try await producer.send(1, to: NumberTopic(long))
            }
            try await expectError(.invalidArgument) {
                try await producer.send(1, to: topic, partition: 7)
            }
            try await expectError(.invalidArgument) {
                try await producer.send(1, to: topic, timestamp: -5)
            }
            try await expectError(.rejected) { try await producer.send(1, to: NumberTopic("a b")) }
            try await expectError(.invalidState) { try await producer.beginTransaction() }
            try await producer.send([1, 2, 3], to: raw)
            try await producer.send(2, to: topic)
        }
        try await expectError(.invalidArgument) {
            try await kafka.withProducer {
                try await $0.enqueue([UInt8](repeating: 0, count: 2 << 20), to: raw)
            }
        }
        let error = try await expectError(.serialization) {
            try await kafka.withConsumer(of: topic, group: id) { for try await _ in $0.records {} }
        }
        try expect(error.partition, topic.first)
        try expect([error.offset, try await committedOffset(topic)], [1, 1])
        try await kafka.withConsumer(of: topic, group: id) { consumer in
            try await expectError(.serialization) { for try await _ in consumer.records {} }
            try expect(try await consumer.records.first { _ in true }?.value, 2)
            try await expectError(.invalidArgument) {
                try await consumer.seek(topic.first, to: .offset(-1))
            }
        }
    }

    /// Cancels `body` after `body` has called the closure that it receives and a round trip to the cluster has passed.
    private func expectCancellation(
        line: Int = #line,
        _ body: @escaping @Sendable (_ isReady: @Sendable () -> Void) async throws -> Void
    ) async throws {
        let (signals, continuation) = AsyncStream<Void>.makeStream()
        let task = Task {
            defer { continuation.finish() }
            try await body { continuation.yield() }
        }
        _ = await signals.first { true }
        _ = try await kafka.withAdmin { try await $0.describeCluster() }
        task.cancel()
        try await expectError(CancellationError.self, line: line) { try await task.value }
    }

    /// Cancelled clients shut down gracefully: they commit, deliver their buffered records or abort.
    func cancellation() async throws {
        let topic = try await topic(count: 2)
        try await expectCancellation { isReady in
            try await kafka.withConsumer(of: topic, group: id) { consumer in
                for try await record in consumer.records where record.value == 1 { isReady() }
            }
        }
        try expect(try await committedOffset(topic), 2)
        try expect(try await kafka.withAdmin { try await $0.describeConsumerGroup(id).members }, [])
        try await expectCancellation { isReady in
            try await kafka.withShareConsumer(of: topic, group: id + "-share") { consumer in
                isReady()
                for try await _ in consumer.records {}
            }
        }
        let lingering = try client { $0.producer.linger = .seconds(100) }
        try await expectCancellation { isReady in
            try await lingering.withProducer(transactionalID: id) { producer in
                try await producer.withTransaction {
                    try await producer.enqueue(9, to: topic)
                    try await producer.flush()
                    isReady()
                    try await producer.send(9, to: topic)
                }
            }
        }
        try await expectCancellation { isReady in
            try await lingering.withProducer { producer in
                try await producer.enqueue(2, to: topic)
                isReady()
                try await producer.send(3, to: topic)
            }
        }
        try expect(try await read(topic, count: 3), [0, 1, 2])
    }

    /// Without a broker, every wait ends by cancellation or by its timeout.
    func unreachable() async throws {
        let topic = NumberTopic("t")
        let patient = try client {
            $0.bootstrapServers = ["127.0.0.1:1"]
            $0.shutdownTimeout = .milliseconds(100)
            $0.operationTimeout = .seconds(3_600)
            $0.properties.merge(["max.block.ms": "3600000", "buffer.memory": "1000"]) { $1 }
        }
        try await expectCancellation { isReady in
            try await patient.withProducer { producer in
                isReady()
                while true { try await producer.enqueue(1, to: topic) }
            }
        }
        try await expectCancellation { isReady in
            isReady()
            try await patient.withProducer(transactionalID: id) { _ in }
        }
        try await expectCancellation { isReady in
            isReady()
            _ = try await patient.withAdmin { try await $0.listTopics() }
        }
        try await expectCancellation { isReady in
            isReady()
            try await patient.withConsumer(of: topic, group: id) {
                _ = try await $0.committedOffsets(of: [topic.first])
            }
        }
        let hasty = try client {
            $0.bootstrapServers = ["127.0.0.1:1"]
            $0.properties.merge(["max.block.ms": "100", "buffer.memory": "1000"]) { $1 }
        }
        try await expectError(.timedOut) {
            try await hasty.withProducer { while true { try await $0.enqueue(1, to: topic) } }
        }
    }

    /// The typed TLS and SASL settings work. The properties supply only the file name and the password.
    func security() async throws {
        var typed = KafkaConfiguration(bootstrapServers: [
            configuration.properties["bootstrap.servers"] ?? ""
        ])
        let password = configuration.properties["test.password"] ?? ""
        typed.tls = .init(
            trustedCertificatesFile: configuration.properties["ssl.truststore.location"])
        typed.consumer.offsetReset = .earliest
        let log = Recording()
        typed.logger = log
        typed.sasl = .scramSHA512(username: "ann", password: password)
        try expect("\(typed) \(typed.sasl as Any)".contains(password), false)
        try await Scenario(typed).roundTrip()
        typed.sasl = .plain(username: "ann", password: "wrong")
        try await expectError(.authentication) {
            _ = try await KafkaClient(typed).withProducer {
                try await $0.send(1, to: NumberTopic("t"))
            }
        }
        try expect(
            log.events("authenticationFailed").first?.fields["address"],
            typed.bootstrapServers.first)
    }

    /// The clients change no signal handler, and leave no thread or file descriptor behind.
    func hostProcess() async throws {
        let before = try Self.signalDispositions()
        let sockets = Self.socketCount()
        try await roundTrip()
        try expect(try Self.signalDispositions(), before)
        await waitUntil {
            Self.entries(of: "/proc/self/task").allSatisfy {
                !Self.lines(of: "/proc/self/task/\($0)/comm").contains { $0.hasPrefix("kafka-") }
            }
        }
        await waitUntil { Self.socketCount() <= sockets }
    }

    /// Counts only sockets, because Swift's runtime opens other descriptors of its own at unpredictable times.
    private static func socketCount() -> Int {
        entries(of: "/proc/self/fd").count { descriptor in
            var status = stat()
            return unsafe fstat(Int32(descriptor), &status) == 0
                && status.st_mode & S_IFMT == S_IFSOCK
        }
    }

    /// Returns the masks of the ignored and the handled signals, without the real-time signals that libc reserves.
    private static func signalDispositions() throws -> [Substring] {
        let masks = lines(of: "/proc/self/status").filter {
            $0.hasPrefix("SigIgn") || $0.hasPrefix("SigCgt")
        }
        try expect(masks.count, 2)
        return masks.map { $0.suffix(8) }
    }

    private static func lines(of path: String) -> [Substring] {
        let descriptor = unsafe open(path, O_RDONLY)
        guard descriptor >= 0 else { return [] }
        defer { close(descriptor) }
        var bytes = [UInt8](repeating: 0, count: 8_192)
        let count = unsafe Glibc.read(descriptor, &bytes, bytes.count)
        return String(decoding: bytes.prefix(max(count, 0)), as: UTF8.self).split(separator: "\n")
    }

    /// Returns the numeric entries of a directory in `/proc`.
    private static func entries(of path: String) -> [Int] {
        guard let directory = unsafe opendir(path) else { return [] }
        defer { unsafe closedir(directory) }
        var numbers: [Int] = []
        while let entry = unsafe readdir(directory) {
            let name = unsafe withUnsafeBytes(of: entry.pointee.d_name) {
                unsafe Array($0.prefix(16))
            }
            if let number = Int(String(decoding: name.prefix { $0 != 0 }, as: UTF8.self)) {
                numbers.append(number)
            }
        }
        return numbers
    }
}
