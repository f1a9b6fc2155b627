"""Faults between the sink and a catalog or a store.

A fault is a function of a request and of `forward`, which delivers a request and returns the response.
"""

import collections
import threading

from support.iceberg.catalogs import error_response

HOLD_SECONDS = 120


def reject(request, forward):
    return error_response(503, "The injected fault has rejected the request.")


def lose_request(request, forward):
    return None


def lose_response(request, forward):
    forward(request)


def apply_and_return(status):
    def fault(request, forward):
        forward(request)
        if status == 409 and request.command == "PUT":
            return status, {}, b"<Error><Code>ConditionalRequestConflict</Code></Error>"
        return error_response(status, "The injected fault has hidden the result.")

    fault.__name__ = f"apply_and_return_{status}"
    return fault


def deliver_twice(request, forward):
    forward(request)
    return forward(request)


def ignore_create_only(request, forward):
    # The signature covers the header If-None-Match, so the fault cannot remove it.
    response = forward(request)
    return (200, {"ETag": '"0"'}, b"") if response[0] == 412 else response


def after(action):
    """Returns a fault that performs `action` while the request is on its way."""

    def fault(request, forward):
        action()
        return forward(request)

    return fault


class LateDelivery:
    """A fault that closes the connection at once, and keeps the request until the test calls `deliver`."""

    def __call__(self, request, forward):
        self.deliver = lambda: forward(request)


class Hold:
    """A fault that lets the client wait, before the delivery, until the test sets `released`."""

    def __init__(self):
        self.arrived, self.released = threading.Event(), threading.Event()

    def __call__(self, request, forward):
        self.arrived.set()
        self.released.wait(HOLD_SECONDS)
        return forward(request)


TRANSIENT_FAULTS = [reject, lose_request, lose_response, deliver_twice, *map(apply_and_return, (409, 500, 503))]


def is_commit(request):
    """Returns whether a request adds a snapshot in a REST catalog, or a version with a snapshot in the path catalog."""
    if request.command == "PUT":
        return request.path.endswith(".metadata.json") and b"manifest-list" in request.body
    return request.command == "POST" and b"add-snapshot" in request.body


def is_expiry(request):
    """Returns whether a request removes snapshots in a REST catalog. In the path catalog, `is_commit` includes it."""
    return request.command == "POST" and b"remove-snapshots" in request.body


class FaultInjector:
    """The `respond` function of an `Endpoint`. It applies the fault `always` to every request if that is set."""

    def __init__(self, forward):
        self.forward, self.always = forward, None
        self.pending, self.lock = collections.deque(), threading.Lock()

    def inject(self, fault, matches=is_commit):
        """Applies a fault to the next request that matches, after all faults that were injected earlier."""
        with self.lock:
            self.pending.append((matches, fault))

    def clear(self):
        with self.lock:
            self.always = None
            self.pending.clear()

    def __call__(self, request):
        with self.lock:
            is_due = self.pending and self.pending[0][0](request)
            fault = self.pending.popleft()[1] if is_due else self.always
        return fault(request, self.forward) if fault else self.forward(request)
