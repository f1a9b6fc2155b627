"""Certificate authorities and certificates for one test run, generated with the `openssl` command."""

import os
import subprocess
import tempfile

KEY = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes"]
NAMES = "DNS:localhost,IP:127.0.0.1"


class Certificates:
    """A certificate authority in a directory. Each `NAME.pem` holds a private key and its signed certificate."""

    def __init__(self, directory):
        self.directory = directory
        os.makedirs(directory, exist_ok=True)
        self.openssl(
            "req",
            "-x509",
            *KEY,
            "-days",
            "30",
            "-subj",
            "/CN=Authority",
            "-keyout",
            self.path("ca.key"),
            "-out",
            self.authority,
        )

    def path(self, name):
        return os.path.join(self.directory, name)

    @property
    def authority(self):
        return self.path("ca.pem")

    def openssl(self, *arguments):
        subprocess.run(["openssl", *arguments], check=True, capture_output=True, timeout=30)

    def make(self, name, subject=None, names=NAMES, days=30, usage=None):
        """Generates a key and signs its certificate. Returns the path of the PEM file that holds both.

        `usage` is the certificate's extended key usage, such as `serverAuth`. By default, every usage is allowed.
        """
        request, certificate = self.path(f"{name}.csr"), self.path(f"{name}.crt")
        self.openssl(
            "req",
            *KEY,
            "-subj",
            subject or f"/O=Example/CN={name}",
            "-addext",
            f"subjectAltName={names}",
            *(["-addext", f"extendedKeyUsage={usage}"] if usage else []),
            "-keyout",
            self.path(f"{name}.key"),
            "-out",
            request,
        )
        self.openssl(
            "x509",
            "-req",
            "-in",
            request,
            "-CA",
            self.authority,
            "-CAkey",
            self.path("ca.key"),
            "-copy_extensions",
            "copyall",
            "-days",
            str(days),
            "-out",
            certificate,
        )
        whole = self.path(f"{name}.pem")
        # Replace the file atomically, as a certificate renewal would.
        with open(whole + ".new", "w") as file:
            for part in (self.path(f"{name}.key"), certificate):
                with open(part) as source:
                    file.write(source.read())
        os.replace(whole + ".new", whole)
        return whole

    def stores(self, name):
        """Returns the paths of a PKCS12 keystore and a truststore for Java clients. Their password is `secret`."""
        keys, trusted = self.path(f"{name}.p12"), self.path("trusted.jks")
        self.openssl("pkcs12", "-export", "-in", self.path(f"{name}.pem"), "-passout", "pass:secret", "-out", keys)
        if not os.path.exists(trusted):
            subprocess.run(
                [
                    "keytool",
                    "-importcert",
                    "-noprompt",
                    "-alias",
                    "ca",
                    "-file",
                    self.authority,
                    "-keystore",
                    trusted,
                    "-storepass",
                    "secret",
                ],
                check=True,
                capture_output=True,
                timeout=60,
            )
        return keys, trusted

    def node(self, name):
        """Returns the settings of a node that trusts this authority and presents its own certificate."""
        return {
            "ssl.keystore.type": "PEM",
            "ssl.keystore.location": self.path(f"{name}.pem"),
            "ssl.truststore.type": "PEM",
            "ssl.truststore.location": self.authority,
        }

    def librdkafka(self, name=None):
        """Returns librdkafka's TLS settings, with a client certificate if `name` is given."""
        settings = {"security.protocol": "ssl", "ssl.ca.location": self.authority}
        if name:
            settings |= {
                "ssl.certificate.location": self.path(f"{name}.crt"),
                "ssl.key.location": self.path(f"{name}.key"),
            }
        return settings

    def properties(self, name=None, **more):
        """Writes a new client properties file, with a client certificate if `name` is given, and returns its path."""
        descriptor, path = tempfile.mkstemp(".properties", f"{name or 'nobody'}-", self.directory)
        settings = {"security.protocol": "SSL", "ssl.truststore.type": "PEM", "ssl.truststore.location": self.authority}
        if name:
            settings |= {"ssl.keystore.type": "PEM", "ssl.keystore.location": self.path(f"{name}.pem")}
        settings |= {key.replace("_", "."): value for key, value in more.items()}
        with open(descriptor, "w") as file:
            file.writelines(f"{key}={value}\n" for key, value in settings.items())
        return path


def encrypt(cluster, **more):
    """Configures mutual TLS on all listeners of a cluster that has not been formatted yet."""
    certificates = Certificates(os.path.join(cluster.directory, "certificates"))
    for number, node in cluster.nodes.items():
        certificates.make(f"node-{number}")
        node.write_config(
            **{
                "listeners": node.properties["listeners"].replace("PLAINTEXT://", "SSL://"),
                "listener.security.protocol.map": "SSL:SSL,CONTROLLER:SSL",
                "security.inter.broker.protocol": "SSL",
                "ssl.client.auth": "required",
                **certificates.node(f"node-{number}"),
                **{key.replace("_", "."): value for key, value in more.items()},
            }
        )
    certificates.make("admin")
    return certificates
