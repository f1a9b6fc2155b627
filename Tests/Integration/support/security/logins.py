"""A cluster that requires SASL authentication on client, inter-broker and controller connections."""

import base64
import hashlib
import hmac
import json
import os
import subprocess
import time

from support.clients.raw_client import RawClient
from support.cluster import Cluster, run
from support.security.certificates import Certificates

PACKAGE = "org.apache.kafka.common.security"
# The user name and password with which nodes authenticate to each other.
NODE = ("node", "node-secret")
PASSWORDS = {"ann": "ann-secret", "bob": "bob=secret, with signs"}


def plain(user, password, *more):
    return (
        f'{PACKAGE}.plain.PlainLoginModule required username="{user}" password="{password}"'
        + "".join(f" {option}" for option in more)
        + ";"
    )


def scram(user, password, *more):
    return plain(user, password, *more).replace("plain.PlainLoginModule", "scram.ScramLoginModule")


# The settings of a cluster whose anonymous clients may access every resource without ACLs. The nodes log in to the
# controllers as a super user, because a quorum cannot form otherwise.
OPEN_AUTHORIZER = {
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "allow.everyone.if.no.acl.found": "true",
    "super.users": f"User:{NODE[0]}",
    "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:SASL_PLAINTEXT",
    "sasl.mechanism.controller.protocol": "PLAIN",
    "listener.name.controller.sasl.enabled.mechanisms": "PLAIN",
    "listener.name.controller.plain.sasl.jaas.config": plain(*NODE, f'user_{NODE[0]}="{NODE[1]}"'),
}


def in_base64(data):
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()


def sasl_exchange(port, mechanism, token):
    """Sends one SASL token, acknowledges an error challenge if there is one, and returns the final error code."""
    with RawClient(f"localhost:{port}", timeout=60) as client:
        client.call("SaslHandshake", 1, Mechanism=mechanism)
        response = client.call("SaslAuthenticate", 0, AuthBytes=token)
        if response["ErrorCode"] == 0 and b"invalid_token" in response["AuthBytes"]:
            response = client.call("SaslAuthenticate", 0, AuthBytes=b"\1")
        return response["ErrorCode"]


def scram_exchange(client, mechanism, user, password):
    """Authenticates a RawClient by SCRAM (RFC 5802), and returns whether the server has accepted the password."""
    digest = "sha" + mechanism.rpartition("-")[2]
    client.call("SaslHandshake", 1, Mechanism=mechanism)
    first = f"n={user},r=nonce"
    challenge = client.call("SaslAuthenticate", 1, AuthBytes=f"n,,{first}".encode())
    if challenge["ErrorCode"] != 0:
        return False
    text = bytes(challenge["AuthBytes"]).decode()
    fields = dict(field.split("=", 1) for field in text.split(","))
    salted = hashlib.pbkdf2_hmac(digest, password.encode(), base64.b64decode(fields["s"]), int(fields["i"]))
    key, final = hmac.digest(salted, b"Client Key", digest), f"c=biws,r={fields['r']}"
    signature = hmac.digest(hashlib.new(digest, key).digest(), f"{first},{text},{final}".encode(), digest)
    proof = base64.b64encode(bytes(a ^ b for a, b in zip(key, signature, strict=True))).decode()
    return client.call("SaslAuthenticate", 1, AuthBytes=f"{final},p={proof}".encode())["ErrorCode"] == 0


class TokenIssuer:
    """A fake identity provider that signs JWTs with its own key."""

    def __init__(self, directory, key_id="one"):
        self.key_id = key_id
        self.key = os.path.join(directory, "token-key.pem")
        self.keys = os.path.join(directory, "jwks.json")
        subprocess.run(["openssl", "genrsa", "-out", self.key, "2048"], check=True, capture_output=True)
        output = subprocess.run(
            ["openssl", "rsa", "-in", self.key, "-noout", "-modulus"], check=True, capture_output=True, text=True
        )
        modulus = in_base64(bytes.fromhex(output.stdout.strip().split("=")[1]))
        with open(self.keys, "w") as file:
            json.dump({"keys": [{"kty": "RSA", "kid": key_id, "use": "sig", "n": modulus, "e": "AQAB"}]}, file)

    def token(self, user, life=60, issuer="https://id.example"):
        now = int(time.time())
        return self.sign({"sub": user, "iss": issuer, "aud": "kafka", "iat": now, "exp": now + life})

    def sign(self, claims):
        header = {"alg": "RS256", "kid": self.key_id}
        text = ".".join(in_base64(json.dumps(part).encode()) for part in (header, claims))
        signed = subprocess.run(
            ["openssl", "dgst", "-sha256", "-sign", self.key], input=text.encode(), check=True, capture_output=True
        )
        return f"{text}.{in_base64(signed.stdout)}"


class LoginCluster(Cluster):
    """A cluster in which clients may use any SASL mechanism and nodes use `mechanism`. `encrypted` adds TLS."""

    def __init__(self, nodes=3, mechanism="PLAIN", encrypted=False, **properties):
        self.protocol = "SASL_SSL" if encrypted else "SASL_PLAINTEXT"
        own = (scram if mechanism.startswith("SCRAM") else plain)(*NODE)
        users = {**PASSWORDS, NODE[0]: NODE[1]}
        reported = "".join(f' user_{user}="{password}"' for user, password in users.items())
        super().__init__(
            nodes,
            **{
                "listener.security.protocol.map": f"SASL:{self.protocol},CONTROLLER:{self.protocol}",
                "inter.broker.listener.name": "SASL",
                "sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512,OAUTHBEARER",
                "listener.name.controller.sasl.enabled.mechanisms": mechanism,
                "sasl.mechanism.inter.broker.protocol": mechanism,
                "sasl.mechanism.controller.protocol": mechanism,
                "listener.name.sasl.plain.sasl.jaas.config": plain(*NODE).replace(";", reported + ";"),
                "listener.name.controller.plain.sasl.jaas.config": plain(*NODE).replace(";", reported + ";"),
                f"listener.name.sasl.{mechanism.lower()}.sasl.jaas.config": own.replace(";", reported + ";"),
                f"listener.name.controller.{mechanism.lower()}.sasl.jaas.config": own.replace(";", reported + ";"),
                "sasl.oauthbearer.expected.issuer": "https://id.example",
                "sasl.oauthbearer.expected.audience": "kafka",
                **properties,
            },
        )
        self.tokens = TokenIssuer(self.directory)
        self.certificates = Certificates(os.path.join(self.directory, "certificates")) if encrypted else None
        for node in self.nodes.values():
            node.write_config(
                **{
                    "listeners": node.properties["listeners"].replace("PLAINTEXT://", "SASL://"),
                    "sasl.oauthbearer.jwks.endpoint.url": f"file://{self.tokens.keys}",
                }
            )
            if encrypted:
                self.certificates.make(f"node-{node.number}")
                node.write_config(**self.certificates.node(f"node-{node.number}"))

    def format(self):
        passwords = []
        for user, password in [*PASSWORDS.items(), NODE]:
            if "," not in password:
                for mechanism in "SCRAM-SHA-256", "SCRAM-SHA-512":
                    passwords += ["--add-scram", f"{mechanism}=[name={user},password={password}]"]
        for node in self.nodes.values():
            run("storage", "format", "-t", self.cluster_id, "-c", node.config, "--ignore-formatted", *passwords)

    def properties(self, user="ann", password=None, mechanism="PLAIN"):
        """Writes a client properties file for the tools' --command-config option, and returns its path."""
        jaas = scram if mechanism.startswith("SCRAM") else plain
        path = os.path.join(self.directory, f"{user}-{mechanism}-{abs(hash(password))}.properties")
        with open(path, "w") as file:
            file.write(
                f"security.protocol={self.protocol}\nsasl.mechanism={mechanism}\n"
                f"sasl.jaas.config={jaas(user, PASSWORDS.get(user, '') if password is None else password)}\n"
            )
            if self.certificates:
                file.write(f"ssl.truststore.type=PEM\nssl.truststore.location={self.certificates.authority}\n")
        return path

    def tool(self, name, *arguments, user="ann", password=None, mechanism="PLAIN", **more):
        return run(
            name,
            "--bootstrap-server",
            self.bootstrap,
            "--command-config",
            self.properties(user, password, mechanism),
            *arguments,
            **more,
        )
