internal import Glibc

extension UnsafeMutableBufferPointer<iovec> {
    /// Advances the `iovec` list past the first `count` bytes, which the kernel has already written.
    @unsafe
    mutating func dropFirst(bytes count: Int) {
        var rest = count
        var index = 0
        while unsafe index < self.count && rest >= self[index].iov_len {
            unsafe rest -= self[index].iov_len
            index += 1
        }
        unsafe self = UnsafeMutableBufferPointer(rebasing: self[index...])
        guard rest > 0 else { return }
        precondition(self.count > 0, "more bytes were written than the buffers hold")
        unsafe self[0].iov_base += rest
        unsafe self[0].iov_len -= rest
    }
}
