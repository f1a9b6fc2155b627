#ifndef MARTLET_CKERBEROS_H
#define MARTLET_CKERBEROS_H

#include <stddef.h>

/* A wrapper around MIT krb5's GSS-API (RFC 2743). The library is loaded with dlopen on first use. Any function may
 * block on files, and those of an initiator also on the KDC. */

/// Loads the library, once. Returns null on success, and otherwise the cause. Call it before any other function.
const char *ckerberos_load(void);

/// A security context with its credentials. Only one thread may use it at a time.
typedef struct ckerberos_context ckerberos_context;

/// Returns null if allocation fails.
ckerberos_context *ckerberos_make_context(void);
void ckerberos_free_context(ckerberos_context *context);

enum ckerberos_status {
    CKERBEROS_COMPLETE = 0,
    /// The handshake needs another token from the peer.
    CKERBEROS_CONTINUE = 1,
    CKERBEROS_FAILED = 2,
    /// No KDC responded.
    CKERBEROS_UNREACHABLE = 3,
};

/// The result of a call. `bytes` is the output, or the error message after a failure. It is valid until the next call
/// on the context.
struct ckerberos_result {
    int status;
    const void *bytes;
    size_t size;
};

/// Acquires a server's credentials. A null principal means any in the keytab. A null keytab means the default keytab.
struct ckerberos_result ckerberos_acquire_acceptor(
    ckerberos_context *context, const char *principal, const char *keytab);
/// Acquires a client's credentials from the ticket cache `cache`, or the default cache if it is null. With a keytab,
/// the library stores a new ticket in the cache if there is none, or if half of its lifetime has passed.
struct ckerberos_result ckerberos_acquire_initiator(
    ckerberos_context *context, const char *principal, const char *keytab, const char *cache);

/// Performs one step of the handshake with mutual authentication. `service` has the form `kafka@host`.
struct ckerberos_result ckerberos_initiate(
    ckerberos_context *context, const char *service, const void *token, size_t size);
struct ckerberos_result ckerberos_accept(ckerberos_context *context, const void *token, size_t size);
/// Returns the client's principal after `ckerberos_accept` has completed.
struct ckerberos_result ckerberos_peer(ckerberos_context *context);

/// Protects the integrity of a message, without encrypting it.
struct ckerberos_result ckerberos_wrap(ckerberos_context *context, const void *message, size_t size);
struct ckerberos_result ckerberos_unwrap(ckerberos_context *context, const void *token, size_t size);

/// Returns the default realm, which is empty if the configuration has none.
struct ckerberos_result ckerberos_default_realm(ckerberos_context *context);
/// Returns the name of the default keytab.
struct ckerberos_result ckerberos_default_keytab(ckerberos_context *context);
/// Renews the ticket-granting ticket in `cache`, as `kinit -R` does, if it is renewable and `window_factor` of its
/// lifetime has passed. Sets `seconds_left` to the time until it should be called again.
struct ckerberos_result ckerberos_renew(
    ckerberos_context *context, const char *cache, double window_factor, long *seconds_left);

#endif
