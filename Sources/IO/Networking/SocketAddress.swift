internal import CPlatform
internal import Glibc
internal import Platform
internal import Ports

/// An IPv4 or IPv6 address and port, stored as a `sockaddr_storage`.
struct SocketAddress: Sendable {
    var storage = sockaddr_storage()
    var length = socklen_t(MemoryLayout<sockaddr_storage>.size)

    var family: Int32 { Int32(storage.ss_family) }

    /// Calls `body` with a pointer to the address and its length, for use in a system call.
    func withPointer<R>(_ body: (UnsafePointer<sockaddr>, socklen_t) -> R) -> R {
        unsafe withUnsafePointer(to: storage) { pointer in
            // SAFETY: `sockaddr_storage` is designed to be cast to `sockaddr`.
            unsafe body(UnsafeRawPointer(pointer).assumingMemoryBound(to: sockaddr.self), length)
        }
    }

    /// Returns the wildcard address of the given family with the given port.
    static func any(family: Int32, port: UInt16) -> SocketAddress {
        var address = SocketAddress()
        unsafe martlet_any_address(family, port, &address.storage, &address.length)
        return address
    }

    var port: UInt16 {
        get { unsafe withUnsafePointer(to: storage) { unsafe martlet_port($0) } }
        set { unsafe martlet_set_port(&storage, newValue) }
    }

    /// Whether this is a loopback address.
    var isLoopback: Bool {
        unsafe withUnsafePointer(to: storage) { unsafe martlet_is_loopback($0) == 1 }
    }

    /// Whether this is `0.0.0.0` or `::`.
    var isWildcard: Bool { ["0.0.0.0", "::"].contains(host) }

    /// The address as text, such as `10.0.0.7:9092` or `[::1]:9092`. An IPv4-mapped address is shown as IPv4.
    var text: String {
        guard let host else { return "unknown" }
        return host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)"
    }

    /// The address literal without the port. An IPv4-mapped address is returned as IPv4.
    var host: String? {
        guard var host = name(flags: NI_NUMERICHOST) else { return nil }
        if host.hasPrefix("::ffff:"), host.contains(".") { host.removeFirst(7) }
        return host
    }

    /// The result of a reverse lookup, or nil if the address has no name. Blocks while the name server responds.
    var reverseName: String? { name(flags: NI_NAMEREQD) }

    private func name(flags: Int32) -> String? {
        var buffer = [CChar](repeating: 0, count: Int(NI_MAXHOST))
        let code = unsafe withPointer { address, length in
            unsafe getnameinfo(address, length, &buffer, socklen_t(buffer.count), nil, 0, flags)
        }
        guard code == 0 else { return nil }
        let end = buffer.firstIndex(of: 0) ?? buffer.count
        return String(decoding: buffer[..<end].map(UInt8.init(bitPattern:)), as: UTF8.self)
    }

    /// Returns the local address of a socket.
    static func local(of socket: Int32) -> SocketAddress? {
        var address = SocketAddress()
        let result = unsafe martlet_local_address(socket, &address.storage, &address.length)
        return result == 0 ? address : nil
    }

    /// Returns the peer address of a socket.
    static func remote(of socket: Int32) -> SocketAddress? {
        var address = SocketAddress()
        let result = unsafe martlet_remote_address(socket, &address.storage, &address.length)
        return result == 0 ? address : nil
    }

    /// Whether two addresses are the same host and port.
    static func areSame(_ a: SocketAddress, _ b: SocketAddress) -> Bool {
        unsafe withUnsafePointer(to: a.storage) { x in
            unsafe withUnsafePointer(to: b.storage) { y in unsafe martlet_is_same_address(x, y) == 1
            }
        }
    }
}
