"""The credentials of a cluster that requires SASL or TLS."""

from __future__ import annotations

import dataclasses


@dataclasses.dataclass(frozen=True)
class Security:
    """The settings that a client needs to connect. A member is None if the protocol does not use it."""

    #: The value of `security.protocol`: SSL, SASL_PLAINTEXT or SASL_SSL.
    protocol: str
    #: The SASL mechanism. The generated user can also log in with SCRAM-SHA-256 and SCRAM-SHA-512.
    mechanism: str | None
    username: str | None
    password: str | None = dataclasses.field(repr=False)
    #: The path of the certificate authority's certificate, in PEM format.
    ca_file: str | None
    #: The path of a properties file for Kafka's Java client and for the option `--command-config` of the tools.
    client_config_file: str
