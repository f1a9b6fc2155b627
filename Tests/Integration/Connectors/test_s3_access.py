"""Tests the S3 sink's assumed roles against the STS of SeaweedFS, and its proxy settings against Tinyproxy."""

import base64
import json
import os
import pathlib
import re
import subprocess
import time
import urllib.parse

from support.connect.databases import eventually
from support.connect.sink_test_case import S3TestCase
from support.connect.standalone_worker import MARTLET
from support.security.certificates import Certificates
from support.security.logins import TokenIssuer
from support.storage.object_store import Endpoint, SeaweedFS, exchange, needs_seaweedfs

ASSUME_ROLE = "io.confluent.connect.s3.auth.AwsAssumeRoleCredentialsProvider"
WRITER, CLOSED = "arn:aws:iam::role/Writer", "arn:aws:iam::role/Closed"
# This user may assume the role Writer, but may not write objects.
CALLER = {"aws_access_key_id": "caller", "aws_secret_access_key": "caller-secret"}


def policy(*statements):
    return {"Version": "2012-10-17", "Statement": [{"Effect": "Allow", **statement} for statement in statements]}


def iam_configuration(keys_url):
    """Returns roles and an identity provider for SeaweedFS. A web identity's credentials expire after 6 seconds."""
    web_identity = {"Principal": {"Federated": "issuer"}, "Action": ["sts:AssumeRoleWithWebIdentity"]}
    trusted = {WRITER: [web_identity, {"Principal": "*", "Action": ["sts:AssumeRole"]}], CLOSED: [web_identity]}
    provider = {"issuer": "https://id.example", "clientId": "kafka", "jwksUri": keys_url}
    return {
        "sts": {
            "tokenDuration": "6s",
            "maxSessionLength": "1h",
            "issuer": "seaweedfs",
            "signingKey": base64.b64encode(bytes(range(32))).decode(),
        },
        "providers": [{"name": "issuer", "type": "oidc", "enabled": True, "config": provider}],
        "policy": {"defaultEffect": "Deny"},
        "policies": [
            {"name": "Write", "document": policy({"Action": ["s3:*", "sts:ValidateSession"], "Resource": ["*"]})},
            {"name": "Assume", "document": policy({"Action": ["sts:AssumeRole"], "Resource": ["*"]})},
        ],
        "roles": [
            {
                "roleName": arn.split("/")[1],
                "roleArn": arn,
                "trustPolicy": policy(*statements),
                "attachedPolicies": ["Write"],
            }
            for arn, statements in trusted.items()
        ],
    }


@needs_seaweedfs
class S3Access(S3TestCase):
    @classmethod
    def start_store(cls):
        cls.files = pathlib.Path(cls.directory)
        cls.issuer = TokenIssuer(cls.directory)
        keys = Endpoint(lambda _: (200, {}, pathlib.Path(cls.issuer.keys).read_bytes()))
        cls.addClassCleanup(keys.stop)
        (cls.files / "iam.json").write_text(json.dumps(iam_configuration(keys.url)))
        caller = {
            "name": "caller",
            "credentials": [{"accessKey": "caller", "secretKey": "caller-secret"}],
            "actions": ["sts:AssumeRole"],
        }
        cls.tls_port, certificate = cls.cluster.port_base + 71, Certificates(f"{cls.files}/tls").make("store")
        arguments = [f"-s3.iam.config={cls.files}/iam.json", f"-s3.port.https={cls.tls_port}"]
        arguments += [f"-s3.cert.file={certificate}", f"-s3.key.file={certificate}"]
        return cls.start_database(SeaweedFS, identities=[caller], arguments=arguments)

    def restart_with(self, **variables):
        """Restarts the worker with only these environment variables. STS is behind `self.proxy`."""
        variables["AWS_ENDPOINT_URL_STS"] = self.proxy.url
        self.worker.command = ["env", "-i", *(f"{name}={value}" for name, value in variables.items()), *MARTLET]
        self.restart_worker()

    def store_batch(self, name, end=3):
        self.produce(name, [{"id": number} for number in range(3)])
        self.wait_for_commit(name, end)
        self.assertEqual(len(self.store.keys(f"topics/{name}")), end // 3)

    def sts_requests(self):
        bodies = (request.body for request in self.proxy.requests if request.body.startswith(b"Action="))
        return [dict(urllib.parse.parse_qsl(body.decode())) for body in bodies]

    def test_an_iam_user_without_write_permission_can_upload_only_after_assuming_a_role_that_trusts_the_user(self):
        self.restart_with()
        role = {"s3_credentials_provider_class": ASSUME_ROLE, **CALLER}
        self.sink(
            "role",
            s3_credentials_provider_sts_role_arn=WRITER,
            s3_credentials_provider_sts_role_session_name="orders",
            s3_credentials_provider_sts_role_external_id="tenant-7",
            **role,
        )
        self.store_batch("role")
        (request,) = self.sts_requests()
        self.assertEqual((request["RoleSessionName"], request["ExternalId"]), ("orders", "tenant-7"))
        self.sink("no-role", topics="role", **CALLER)
        self.sink("closed", topics="role", s3_credentials_provider_sts_role_arn=CLOSED, **role)
        self.assertRegex(self.failure("no-role"), "AccessDenied for GET")
        self.assertRegex(self.failure("closed"), "role/Closed could not be assumed.*AccessDenied.*trust policy")
        self.assertNotIn("caller-secret", self.worker.log())

    def test_s3_sink_renews_its_web_identity_credentials_with_the_rotated_token_before_they_expire(self):
        statuses = []

        def record_status(request):
            response = self.forward(request)
            # Before each upload, the sink requests the first byte of the object to check that the key is free.
            if (request.headers.get("range"), response[0]) != ("bytes=0-0", 404):
                statuses.append(response[0])
            return response

        self.proxy.respond = record_status
        token = self.files / "token"
        token.write_text(self.issuer.token("first", life=600))
        self.restart_with(AWS_WEB_IDENTITY_TOKEN_FILE=token, AWS_ROLE_ARN=WRITER)
        provider = "com.amazonaws.auth.WebIdentityTokenCredentialsProvider"
        self.sink("web", aws_access_key_id="", s3_credentials_provider_class=provider)
        self.store_batch("web")
        rotated = self.issuer.token("second", life=600)
        (self.files / "next-token").write_text(rotated)
        os.replace(self.files / "next-token", token)
        end, deadline = 3, time.monotonic() + 60
        while self.sts_requests()[-1]["WebIdentityToken"] != rotated:
            self.assertLess(time.monotonic(), deadline, "the credentials were not replaced")
            self.store_batch("web", end := end + 3)
        # The only other status is the response to the first read of the partition's state, which does not exist yet.
        self.assertEqual([status for status in statuses if status != 200], [404])

    def test_an_aws_profile_assumes_its_role_with_the_access_keys_of_its_source_profile(self):
        config, credentials = self.files / "config", self.files / "credentials"
        config.write_text(f"[profile sink]\nrole_arn = {WRITER}\nsource_profile = base\n")
        credentials.write_text("[base]\n" + "".join(f"{name} = {value}\n" for name, value in CALLER.items()))
        self.restart_with(AWS_CONFIG_FILE=config, AWS_SHARED_CREDENTIALS_FILE=credentials, AWS_PROFILE="sink")
        self.sink("profile", aws_access_key_id="")
        self.store_batch("profile")
        config.write_text(f"[profile sink]\nrole_arn = {WRITER}\nsource_profile = sink\n")
        self.sink("cycle", topics="profile", aws_access_key_id="")
        self.assertIn("The AWS profile sink is in a cycle", self.failure("cycle"))

    def start_tinyproxy(self):
        """Starts a proxy for the user `ann`, and returns its address and the path of its log."""
        port, config, log = self.cluster.port_base + 70, self.files / "proxy.conf", self.files / "proxy.log"
        config.write_text(f'Port {port}\nListen 127.0.0.1\nBasicAuth ann proxy-secret\nLogFile "{log}"\n')
        process = self.enterContext(subprocess.Popen(["tinyproxy", "-d", "-c", config]))
        self.addCleanup(process.kill)

        def is_ready():
            try:
                return exchange(port, "GET", "/")
            except OSError:
                return False

        eventually(is_ready, "Tinyproxy to start")
        return f"127.0.0.1:{port}", log

    def test_s3_requests_pass_through_an_http_proxy_only_if_the_proxy_password_is_correct(self):
        address, log = self.start_tinyproxy()
        self.restart_with()
        login = {"s3_proxy_url": f"http://{address}", "s3_proxy_user": "ann", "s3_proxy_password": "proxy-secret"}
        self.sink("settings", **login)
        self.sink("url", s3_proxy_url=f"http://ann:proxy%2Dsecret@{address}")
        for name in "settings", "url":
            self.store_batch(name)
            self.assertRegex(log.read_text(), f"PUT {self.proxy.url}/archive/topics/{name}/")
        self.sink("wrong", topics="url", s3_proxy_url=f"http://ann:wrong-secret@{address}")
        self.assertRegex(self.failure("wrong"), "The proxy returned HTTP 40[17].*s3.proxy.password")
        # The worker does not trust the store's certificate. The error shows that TLS reached the store in a tunnel.
        self.sink("tunnel", topics="url", store_url=f"https://127.0.0.1:{self.tls_port}", **login)
        self.assertRegex(self.failure("tunnel"), "through the proxy .* failed.*certificate")
        self.assertIn(f"CONNECT 127.0.0.1:{self.tls_port}", log.read_text())
        self.assertIsNone(re.search("(proxy|wrong)(-|%2D)secret", self.worker.log()))

    def test_s3_sink_honours_the_proxy_environment_variables_for_both_sts_and_s3_requests(self):
        address, log = self.start_tinyproxy()
        self.restart_with(http_proxy=f"http://ann:proxy-secret@{address}", no_proxy="localhost")
        self.sink(
            "environment",
            store_url=f"http://localhost:{self.store.port}",
            s3_proxy_url="http://127.0.0.1:1",
            s3_credentials_provider_class=ASSUME_ROLE,
            s3_credentials_provider_sts_role_arn=WRITER,
            **CALLER,
        )
        self.store_batch("environment")
        self.assertIn(f"POST {self.proxy.url}/", log.read_text())

    def test_a_proxy_password_with_special_characters_is_sent_unchanged(self):
        self.restart_with()
        proxy = self.endpoint(lambda _: (407, {}, b""))
        self.sink("special", s3_proxy_url=proxy.url, s3_proxy_user="a@b", s3_proxy_password="%41:/é")
        self.assertIn("HTTP 407", self.failure("special"))
        sent = proxy.requests[0].headers["Proxy-Authorization"].removeprefix("Basic ")
        self.assertEqual(base64.b64decode(sent).decode(), "a@b:%41:/é")
