import Bytes
import LogIntegrity
import LogStorage
import Model
import Records
import TestSupport
import Testing

@Suite("The retained log of a deleted topic")
struct RetainedLogTests {
    @Test(arguments: [false, true])
    func `the stored offsets are ignored only if the log has grown since they were stored`(
        hasGrown: Bool
    ) throws {
        var test = try TestLog()
        try test.append([1, 2, 3])
        let path = try #require(
            try test.log.renameForRetention(as: TestLog.topicID, highWatermark: 3)
        ).path
        let segment = "\(path)/00000000000000000000.log"
        if hasGrown {
            let bytes = try #require(test.system.contents(segment))
            test.system.write(bytes + makeBatch([4], at: 3, epoch: 0).bytes.array, to: segment)
        }
        let retained = try #require(try PartitionLog.retainedLog(at: path, on: test.system))
        #expect(retained.state?.logEndOffset == (hasGrown ? nil : 3))
    }
}
