internal import CZstd
internal import Synchronization

/// The idle zstd contexts of one kind. Any thread may use the pool.
///
/// Creating a context executes the CPUID instruction, which a hypervisor has to emulate. In a virtual machine, that
/// takes several microseconds. A new context also has to allocate its tables and its window.
@safe
final class ZstandardContextPool: Sendable {
    static let compression = unsafe ZstandardContextPool(
        create: { unsafe ZSTD_createCCtx() }, size: { unsafe ZSTD_sizeof_CCtx($0) },
        free: { unsafe _ = ZSTD_freeCCtx($0) })
    static let decompression = unsafe ZstandardContextPool(
        create: { unsafe ZSTD_createDCtx() }, size: { unsafe ZSTD_sizeof_DCtx($0) },
        free: { unsafe _ = ZSTD_freeDCtx($0) })

    /// The maximum number of idle contexts. The pool never holds more contexts than were in use at the same time.
    static let idleMax = 32
    /// The size of the largest context that is kept. It allows the window of 2 MiB that the default level declares.
    static let contextBytesMax = 3 << 20

    @safe private struct Context: @unchecked Sendable {
        // SAFETY: a context is either idle in the pool or used by the one thread that has taken it.
        let pointer: OpaquePointer
    }

    private let idle = Mutex<[Context]>([])
    private let create: @Sendable () -> OpaquePointer?
    private let size: @Sendable (OpaquePointer) -> Int
    private let free: @Sendable (OpaquePointer) -> Void

    init(
        create: @escaping @Sendable () -> OpaquePointer?,
        size: @escaping @Sendable (OpaquePointer) -> Int,
        free: @escaping @Sendable (OpaquePointer) -> Void
    ) {
        unsafe (self.create, self.size, self.free) = (create, size, free)
    }

    /// Lends a context to `body`. The context may be in the middle of a frame that an earlier caller abandoned.
    func withContext<Output>(_ body: (OpaquePointer) throws(CompressionError) -> Output)
        throws(CompressionError) -> Output
    {
        let reused = idle.withLock { $0.popLast() }
        guard let pointer = unsafe reused?.pointer ?? create() else {
            throw .libraryFailed(.zstd, code: 0)
        }
        defer { keepOrFree(unsafe Context(pointer: pointer)) }
        return try unsafe body(pointer)
    }

    private func keepOrFree(_ context: Context) {
        let isSmall = unsafe size(context.pointer) <= Self.contextBytesMax
        let isKept = idle.withLock { idle in
            guard isSmall, idle.count < Self.idleMax else { return false }
            idle.append(context)
            return true
        }
        if !isKept { unsafe free(context.pointer) }
    }
}
