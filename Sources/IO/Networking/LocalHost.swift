internal import Glibc
internal import Platform
internal import Ports

/// A lookup of the local machine's canonical host name.
public enum LocalHost {
    /// The name that a listener without a host advertises. Blocks while the name server responds.
    ///
    /// The result matches Java's `InetAddress.getLocalHost().getCanonicalHostName()`: the host name is resolved, with
    /// IPv4 preferred, and the address is resolved back to a name. The address itself is returned if it has no name or
    /// if that name resolves elsewhere. A host name that does not resolve is returned unchanged.
    public static var canonicalName: String {
        let name = HostProcess.hostName
        let found = addresses(of: name)
        guard let address = found.first(where: { $0.family == AF_INET }) ?? found.first else {
            return name
        }
        guard let reverse = address.reverseName,
            addresses(of: reverse).contains(where: { $0.host == address.host })
        else { return address.host ?? name }
        return reverse
    }

    private static func addresses(of name: String) -> [SocketAddress] {
        do throws(NetworkError) {
            return try Resolver.addresses(of: name, port: 0, .names, operation: "resolve")
        } catch {
            // The caller has a fallback for each name that does not resolve.
            return []
        }
    }
}
