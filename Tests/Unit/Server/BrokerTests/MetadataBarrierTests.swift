import Model
import TestSupport
import Testing

@testable import ClusterMembership

@Suite("MetadataBarrier")
final class MetadataBarrierTests {
    private let loop = VirtualLoop()
    private var applied = Offset(4)
    private var isReleased = false
    private lazy var barrier = MetadataBarrier(
        loop: loop, logEndOffset: { Offset(6) }, appliedOffset: { [unowned self] in applied })

    @Test
    func
        `a request waiting for metadata resumes once the last appended metadata record is applied`()
    {
        barrier.wait { self.isReleased = true }
        barrier.release()
        #expect(!isReleased)
        applied = Offset(5)
        barrier.release()
        #expect(isReleased)
    }

    @Test
    func `a request waiting for metadata times out if the appended records are never committed`() {
        barrier.wait { self.isReleased = true }
        loop.run(MetadataBarrier.timeout + .milliseconds(1))
        #expect(isReleased)
    }
}
