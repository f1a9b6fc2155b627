/// The proxy through which a request is sent. An HTTPS request uses a `CONNECT` tunnel, so the proxy cannot read it.
public enum HTTPProxy: Hashable, Sendable {
    /// The proxy that the environment variable `http_proxy`, `https_proxy` or `HTTPS_PROXY` names, if any.
    case fromEnvironment
    /// No proxy, even if an environment variable names a proxy.
    case direct
    /// The proxy at an `http://` or `https://` URL that has a port and no credentials. The client uses Basic
    /// authentication unless `user` is empty. Hosts that `no_proxy` or `NO_PROXY` lists are still reached directly.
    case server(url: String, user: String, password: String)
}
