import Configuration
import Model
import RemoteLogMetadata
import Testing

@Suite("Tiered storage decisions")
struct RemoteLogTests {
    private let unlimited = RemoteRetention(age: nil, bytes: nil)
    private var bucket = Bucket()

    private func deleted(
        from log: RemoteLog, _ retention: RemoteRetention? = nil, durableStart: Int64 = 0,
        epoch: Int32 = 9
    ) -> [UUID] {
        log.segmentsToDelete(
            retention ?? unlimited, durableStart: Offset(durableStart),
            leaderEpoch: LeaderEpoch(epoch), now: Timestamp(1_000)
        ).map(\.id)
    }

    private func start(of log: RemoteLog, _ retention: RemoteRetention, local: Int64 = 0) -> Int64 {
        log.retainedStart(retention, unuploadedBytes: local, now: Timestamp(1_000)).rawValue
    }

    // MARK: Uploads

    @Test mutating func `an unfinished copy is not read and does not count as uploaded`() {
        bucket.add(0..<10, state: .copyStarted)
        let log = bucket.log(local: 0..<30)
        #expect(log.part(at: .zero) == nil)
        #expect(log.uploadedEnd == .zero)
    }

    @Test mutating func `a withdrawn segment stays readable but does not count as uploaded`() throws
    {
        let withdrawn = bucket.add(0..<10)
        bucket.add(10..<20)
        try bucket.withdraw()
        let log = bucket.log(local: 10..<30)
        #expect(log.part(at: .zero)?.segment.id == withdrawn)
        #expect(log.uploadedEnd == Offset(10))
        // The local records count toward `retention.bytes`, so their withdrawn copy must not count too.
        #expect(start(of: log, RemoteRetention(age: nil, bytes: 250), local: 200) == 0)
        bucket.add(10..<20)
        #expect(bucket.log(local: 10..<30).uploadedEnd == Offset(20))
    }

    @Test mutating func `withdrawn segments below the first later upload count as uploaded`() throws
    {
        bucket.add(0..<10)
        bucket.add(10..<30)
        bucket.add(30..<40)
        try bucket.withdraw()
        // The leader's local log starts at offset 15, and a follower's local log starts at offset 0.
        bucket.add(15..<20)
        #expect(bucket.log(local: 0..<50).uploadedEnd == Offset(10))
        bucket.add(20..<35)
        #expect(bucket.log(local: 0..<50).uploadedEnd == Offset(35))
        try bucket.withdraw()
        #expect(bucket.log(local: 0..<50).uploadedEnd == .zero)
    }

    @Test mutating func `a later upload replaces a longer withdrawn segment`() throws {
        bucket.add(0..<20)
        try bucket.withdraw()
        let compacted = bucket.add(0..<10)
        #expect(bucket.log(local: 20..<30).part(at: .zero)?.segment.id == compacted)
    }

    @Test mutating func `the uploaded offsets end at the first gap`() {
        bucket.add(0..<10)
        bucket.add(20..<30)
        #expect(bucket.log(local: 0..<40).uploadedEnd == Offset(10))
    }

    @Test mutating func `a new leader uploads its segment that overlaps the last remote segment`() {
        bucket.add(0..<10)
        let sealed = [0..<7, 7..<14, 14..<21].map { LocalSegment(range($0), size: 1) }
        let awaiting = bucket.log(local: 0..<25).segmentsAwaitingCopy(among: sealed)
        #expect(awaiting.map(\.offsets) == [range(7..<14), range(14..<21)])
    }

    /// KAFKA-15241.
    @Test
    mutating func `after an unclean election the discarded records are neither read nor counted`() {
        bucket.add(0..<10)
        bucket.add(10..<20)
        bucket.add(20..<30)
        let log = bucket.log(local: 0..<40, epochs: [0: 0, 2: 15])
        #expect(log.uploadedEnd == Offset(10))
        #expect(log.part(at: Offset(12))?.offsets == range(12..<15))
        #expect(log.part(at: Offset(15)) == nil)
        #expect(log.part(at: Offset(25)) == nil)
    }

    /// The leader has no local records below 15, so it never uploads the offsets from 10 to 14 again.
    @Test
    mutating func `a partly discarded segment counts as uploaded if a later segment continues it`()
    {
        bucket.add(0..<10)
        bucket.add(10..<20)
        bucket.add(15..<25, epochs: [2: 15])
        bucket.add(26..<30, epochs: [2: 26])
        #expect(bucket.log(local: 0..<40, epochs: [0: 0, 2: 15]).uploadedEnd == Offset(25))
    }

    @Test func `a segment with an open transaction is not uploaded`() {
        let (log, segment) = (bucket.log(local: 0..<20), LocalSegment(range(0..<10), size: 1))
        #expect(log.copyOffsets(of: segment, lastStableOffset: Offset(9)) == nil)
        #expect(log.copyOffsets(of: segment, lastStableOffset: Offset(10)) == range(0..<10))
    }

    /// Redpanda issue 26052.
    @Test mutating func `uploads continue after records were deleted in the middle of a segment`() {
        let segment = LocalSegment(range(0..<10), size: 1)
        let before = bucket.log(start: 4, local: 4..<20, epochs: [0: 4])
        #expect(before.copyOffsets(of: segment, lastStableOffset: Offset(20)) == range(0..<10))
        bucket.add(0..<10, epochs: [0: 4])
        #expect(bucket.log(start: 4, local: 4..<20, epochs: [0: 4]).uploadedEnd == Offset(10))
    }

    /// KAFKA-15388.
    @Test func `an upload includes the offsets of segments that compaction has emptied`() {
        let segment = LocalSegment(range(10..<20), size: 1)
        let log = bucket.log(local: 0..<30)
        #expect(log.copyOffsets(of: segment, lastStableOffset: Offset(30)) == range(0..<20))
    }

    @Test func `a delayed upload is due when either lag is reached`() {
        var tiering = TieringConfiguration()
        (tiering.copyLag, tiering.copyLagBytes) = (.seconds(10), 100)
        #expect(!tiering.isCopyDue(age: .seconds(9), laterBytes: 99))
        #expect(tiering.isCopyDue(age: .seconds(10), laterBytes: 0))
        #expect(tiering.isCopyDue(age: .zero, laterBytes: 100))
    }

    // MARK: Retention

    /// KAFKA-20091.
    @Test mutating func `a segment expires only when it is older than the retention time`() {
        bucket.add(0..<10, time: 499)
        bucket.add(10..<20, time: 500)
        bucket.add(20..<30, time: 0)
        let retention = RemoteRetention(age: .milliseconds(500), bytes: nil)
        #expect(start(of: bucket.log(local: 30..<40), retention) == 10)
    }

    @Test mutating func `retention by size counts the remote segments and the local remainder`() {
        for index in Int64(0)..<4 { bucket.add(index * 10..<index * 10 + 10) }
        let (log, retention) = (bucket.log(local: 30..<50), RemoteRetention(age: nil, bytes: 250))
        #expect(start(of: log, retention, local: 49) == 10)
        #expect(start(of: log, retention, local: 50) == 20)
    }

    /// KAFKA-16890.
    @Test mutating func `an overlapping segment stays readable after the earlier segment expires`()
    {
        let first = bucket.add(0..<10, time: 0)
        let second = bucket.add(7..<14, time: 1_000)
        let retention = RemoteRetention(age: .milliseconds(500), bytes: nil)
        #expect(start(of: bucket.log(local: 14..<20), retention) == 10)
        let log = bucket.log(start: 10, local: 14..<20, epochs: [0: 10])
        #expect(deleted(from: log, retention, durableStart: 10) == [first])
        #expect(log.part(at: Offset(10))?.segment.id == second)
    }

    @Test mutating func `a segment is deleted only after the higher log start offset is durable`() {
        bucket.add(0..<10)
        let retention = RemoteRetention(age: .milliseconds(1), bytes: nil)
        let log = bucket.log(start: 10, local: 10..<20, epochs: [0: 10])
        #expect(deleted(from: log, retention, durableStart: 0) == [])
    }

    @Test
    mutating func `a new leader advances its log start past segments that its predecessor deleted`()
    {
        let first = bucket.add(0..<10)
        bucket.add(10..<20)
        bucket.update(first, to: .deleteStarted)
        #expect(start(of: bucket.log(local: 20..<30), unlimited) == 10)
    }

    @Test mutating func `missing metadata does not advance the log start offset`() {
        bucket.add(10..<20)
        let log = bucket.log(local: 20..<30)
        #expect(log.gaps(between: log.parts()) == [range(0..<10)])
        #expect(start(of: log, unlimited) == 0)
    }

    // MARK: Deletion

    /// KAFKA-16511, KAFKA-17062 and KAFKA-17428.
    @Test mutating func `an unfinished copy is deleted only after another copy has replaced it`() {
        let abandoned = bucket.add(0..<10, state: .copyStarted)
        let interrupted = bucket.add(0..<10, state: .deleteStarted)
        #expect(deleted(from: bucket.log(local: 0..<20)) == [interrupted])
        bucket.add(0..<10)
        #expect(deleted(from: bucket.log(local: 0..<20)) == [abandoned, interrupted])
    }

    @Test mutating func `a replaced leader does not delete the segments of a later epoch`() {
        bucket.add(0..<10, epochs: [5: 0])
        let log = bucket.log(start: 20, local: 20..<30, epochs: [3: 20])
        #expect(deleted(from: log, durableStart: 20, epoch: 3) == [])
    }

    @Test mutating func `segments that an unclean election discarded are kept until they expire`() {
        let discarded = bucket.add(0..<10, time: 400)
        let log = bucket.log(local: 0..<5, epochs: [3: 0])
        #expect(deleted(from: log, RemoteRetention(age: .milliseconds(600), bytes: nil)) == [])
        #expect(
            deleted(from: log, RemoteRetention(age: .milliseconds(599), bytes: nil)) == [discarded])
    }

    // MARK: Followers and recovery

    @Test mutating func `lost leader epochs are restored from the remote segments`() {
        bucket.add(0..<10, epochs: [0: 0, 1: 4])
        bucket.add(10..<20, epochs: [1: 10, 3: 15])
        let log = bucket.log(local: 20..<30, epochs: [4: 20])
        #expect(log.lostEpochs() == starts([0: 0, 1: 4, 1: 10, 3: 15]))
        #expect(deleted(from: log, RemoteRetention(age: .zero, bytes: nil)) == [])
        #expect(bucket.log(local: 20..<30, epochs: [0: 0, 1: 4, 3: 15]).lostEpochs() == [])
    }

    @Test
    mutating func `a follower can start after any finished segment that reaches the leader's log`()
    {
        bucket.add(0..<10)
        let far = bucket.add(8..<25)
        let near = bucket.add(10..<20)
        bucket.add(10..<18, state: .copyStarted)
        let found = bucket.list.followerStarts(atOrAbove: Offset(15), countMax: 5)
        #expect(found.map(\.id) == [near, far])
    }

    // MARK: Recovery

    @Test
    mutating func `a leader that has lost records restarts after the last finished segment`() {
        bucket.add(0..<10)
        let last = bucket.add(10..<20)
        bucket.add(20..<30, state: .copyStarted)
        #expect(bucket.log(local: 0..<0, epochs: [:]).leaderStart(in: LeaderEpoch(2))?.id == last)
        #expect(
            bucket.log(local: 10..<19, epochs: [0: 0, 1: 19]).leaderStart(in: LeaderEpoch(2))?.id
                == last)
        #expect(bucket.log(local: 10..<20).leaderStart(in: LeaderEpoch(2)) == nil)
    }

    @Test mutating func `a leader ignores segments from an older epoch than its own log`() {
        bucket.add(0..<50)
        #expect(
            bucket.log(local: 0..<20, epochs: [0: 0, 1: 5]).leaderStart(in: LeaderEpoch(2)) == nil)
        let newer = bucket.add(0..<20, epochs: [0: 0, 1: 5])
        #expect(bucket.log(local: 0..<0, epochs: [:]).leaderStart(in: LeaderEpoch(2))?.id == newer)
    }

    @Test mutating func `producers are restored from the nearest segment of the replica's history`()
    {
        bucket.add(0..<10, epochs: [0: 0, 1: 5])
        let nearest = bucket.add(0..<12)
        bucket.add(8..<20)
        #expect(bucket.log(local: 10..<30).segmentBeforeLocalLog()?.id == nearest)
        #expect(bucket.log(local: 25..<30).segmentBeforeLocalLog() == nil)
    }

    @Test mutating func `remote records without metadata count as lost unless they were deleted`() {
        #expect(bucket.log(local: 0..<30).offsetsWithoutMetadata == nil)
        #expect(bucket.log(local: 20..<30).offsetsWithoutMetadata == range(0..<20))
        let first = bucket.add(0..<10)
        #expect(bucket.log(local: 20..<30).offsetsWithoutMetadata == range(10..<20))
        bucket.add(10..<20)
        #expect(bucket.log(local: 20..<30).offsetsWithoutMetadata == nil)
        bucket.update(first, to: .deleteStarted)
        #expect(bucket.log(local: 20..<30).offsetsWithoutMetadata == nil)
    }

    @Test mutating func `an unfinished copy is kept while no other segment has its records`() {
        bucket.add(0..<10)
        let unfinished = bucket.add(10..<20, state: .copyStarted)
        bucket.add(20..<30)
        #expect(deleted(from: bucket.log(local: 30..<40)).isEmpty)
        #expect(deleted(from: bucket.log(start: 20, local: 30..<40)) == [unfinished])
        bucket.add(10..<15)
        #expect(deleted(from: bucket.log(local: 30..<40)).isEmpty)
        bucket.add(15..<20)
        #expect(deleted(from: bucket.log(local: 30..<40)) == [unfinished])
    }

    @Test mutating func `missing metadata is detected in the middle of the remote log`() {
        bucket.add(0..<10)
        bucket.add(2..<5)
        let unfinished = bucket.add(8..<20, state: .copyStarted)
        bucket.add(20..<30)
        #expect(bucket.log(local: 30..<40).offsetsWithoutMetadata == range(10..<20))
        #expect(bucket.log(local: 10..<40).offsetsWithoutMetadata == nil)
        #expect(bucket.log(start: 20, local: 30..<40).offsetsWithoutMetadata == nil)
        bucket.update(unfinished, to: .copyFinished)
        #expect(bucket.log(local: 30..<40).offsetsWithoutMetadata == nil)
    }

    // MARK: Recorded log start offset

    private func leaderStartOffset(of log: RemoteLog, epoch: Int32 = 9) -> Int64 {
        log.leaderStartOffset(in: LeaderEpoch(epoch)).rawValue
    }

    @Test mutating func `a leader that has lost its log starts at the recorded offset`() throws {
        bucket.add(0..<10)
        try bucket.recordStart(4, epoch: 1)
        #expect(leaderStartOffset(of: bucket.log(local: 0..<0, epochs: [:])) == 4)
        #expect(leaderStartOffset(of: bucket.log(start: 6, local: 10..<20)) == 6)
        #expect(leaderStartOffset(of: bucket.log(local: 0..<0, epochs: [:]), epoch: 0) == 0)
    }

    @Test
    mutating func `a recorded start offset does not delete the records of a later leader`() throws {
        try bucket.recordStart(50, epoch: 1)
        #expect(leaderStartOffset(of: bucket.log(local: 0..<60, epochs: [0: 0, 2: 50])) == 50)
        #expect(leaderStartOffset(of: bucket.log(local: 0..<20, epochs: [0: 0, 2: 20])) == 50)
        #expect(leaderStartOffset(of: bucket.log(local: 0..<21, epochs: [0: 0, 2: 20])) == 0)
        bucket.add(0..<10, epochs: [2: 0])
        #expect(leaderStartOffset(of: bucket.log(local: 0..<0, epochs: [:])) == 0)
    }

    @Test mutating func `a replaced leader cannot change the recorded start offset`() throws {
        try bucket.recordStart(5, epoch: 3)
        try bucket.recordStart(50, epoch: 2)
        try bucket.recordStart(4, epoch: 3)
        #expect(bucket.list.logStart == RecordedLogStart(Offset(5), in: LeaderEpoch(3)))
    }

    @Test mutating func `a leader records its log start offset only after it has changed`() throws {
        func unrecorded(_ offset: Int64, epoch: Int32, _ bucket: Bucket) -> Int64? {
            bucket.log(start: offset, local: 60..<70)
                .unrecordedStart(Offset(offset), in: LeaderEpoch(epoch))?.offset.rawValue
        }
        #expect(unrecorded(0, epoch: 3, bucket) == nil)
        #expect(unrecorded(5, epoch: 3, bucket) == 5)
        try bucket.recordStart(5, epoch: 3)
        #expect(unrecorded(5, epoch: 4, bucket) == nil)
        #expect(unrecorded(6, epoch: 3, bucket) == 6)
        #expect(unrecorded(6, epoch: 2, bucket) == nil)
    }
}
