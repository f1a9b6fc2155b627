internal import ConnectAPI
internal import Model

/// The source offset of a Datagen task, with the same keys as in Confluent's connector.
struct DatagenOffset {
    static let taskID = "task.id"
    static let generation = "task.generation"
    static let iteration = "current.iteration"
    static let seed = "random.seed"

    /// The number of earlier starts of the task that have stored an offset.
    let generation: Int64
    let position: RecordGenerator.Position

    init(generation: Int64, position: RecordGenerator.Position) {
        (self.generation, self.position) = (generation, position)
    }

    init(_ offset: SourceOffset) throws(ConnectError) {
        let valid = 0..<(Int64.max / 2)
        guard let generation = offset[Self.generation]?.integer, valid.contains(generation),
            let count = offset[Self.iteration]?.integer, valid.contains(count),
            let seed = offset[Self.seed]?.integer
        else {
            throw ConnectError(
                .config,
                "The offset needs the integer \(Self.seed), and the non-negative integers \(Self.generation) and "
                    + "\(Self.iteration).", remedy: "Correct or reset the connector's offsets.")
        }
        self.init(
            generation: generation, position: RecordGenerator.Position(count: count, seed: seed))
    }

    var sourceOffset: SourceOffset {
        [
            Self.generation: .int64(generation), Self.iteration: .int64(position.count),
            Self.seed: .int64(position.seed),
        ]
    }
}

/// The task of the Datagen source. After its last record, the task remains RUNNING and reports its completion.
final class DatagenTask: SourceTask {
    private static let pollTimeMax = Duration.milliseconds(500)
    private static let recordsPerPollMax = 256

    private let context: any SourceTaskContext
    private let topic: String
    private let intervalMax: Int
    private let countMax: Int64
    private let partition: SourcePartition
    private let generation: Int64
    private var generator: RecordGenerator
    /// A separate random number generator for the delays, so that `max.interval` does not affect the generated data.
    private var delayRandom: PRNG
    private var nextRecordTime: Duration

    init(_ config: Config, context: any SourceTaskContext) throws(ConnectError) {
        self.context = context
        (topic, intervalMax) = (config[DatagenSettings.topic], config[DatagenSettings.intervalMax])
        let iterations = config[DatagenSettings.iterations]
        countMax = iterations > 0 ? Int64(iterations) : .max
        partition = [DatagenOffset.taskID: .int64(Int64(context.taskID))]
        let stored = try context.offset(for: partition).map(DatagenOffset.init)
        let connectorSeed =
            config[DatagenSettings.seed].map(Int64.init) ?? context.currentTimeMillis
        var seeds = PRNG(seed: UInt64(bitPattern: connectorSeed))
        let taskSeed = Int64(bitPattern: seeds.next()) &+ Int64(context.taskID)
        generation = stored?.generation ?? 0
        generator = try DatagenSettings.makeGenerator(
            config, at: stored?.position ?? RecordGenerator.Position(count: 0, seed: taskSeed),
            context: context)
        delayRandom = PRNG(seed: seeds.next() &+ UInt64(context.taskID))
        nextRecordTime = context.uptime
        context.reportWarnings(generator.warnings)
    }

    func poll() throws(ConnectError) -> [SourceRecord] {
        let remaining = countMax - generator.position.count
        guard remaining > 0 else {
            context.reportProgress(
                TaskProgress(
                    activity: "generated all records", completed: countMax, total: countMax))
            try context.sleep(for: Self.pollTimeMax)
            return []
        }
        guard intervalMax > 0 else {
            let count = min(
                Self.recordsPerPollMax, GeneratorCompiler.sizeMax / generator.recordSizeMax)
            return try (0..<min(Int64(count), remaining)).map { _ throws(ConnectError) in
                try nextRecord()
            }
        }
        let delay = nextRecordTime - context.uptime
        if delay > .zero { try context.sleep(for: min(delay, Self.pollTimeMax)) }
        guard delay <= Self.pollTimeMax else { return [] }
        nextRecordTime = context.uptime + .milliseconds(delayRandom.nextInt(intervalMax))
        return [try nextRecord()]
    }

    func stop() {}

    private func nextRecord() throws(ConnectError) -> SourceRecord {
        let headers = [
            (DatagenOffset.generation, generation), (DatagenOffset.taskID, Int64(context.taskID)),
            (DatagenOffset.iteration, generator.position.count),
        ].map { Header($0, SchemaAndValue(.int64, .int64($1))) }
        let (key, value) = try generator.next()
        let offset = DatagenOffset(generation: generation + 1, position: generator.position)
        return SourceRecord(
            sourcePartition: partition, sourceOffset: offset.sourceOffset,
            record: ConnectRecord(topic: topic, key: key, value: value, headers: headers))
    }
}
