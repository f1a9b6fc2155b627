"""A MIT Kerberos KDC on the loopback interface, with its database in a test's temporary directory."""

import os
import shutil
import subprocess
import time

from support.cluster import port_is_free

REALM = "EXAMPLE.TEST"
PATH = os.environ["PATH"] + ":/usr/sbin"


def missing_prerequisite():
    """Returns the reason why no KDC can run on this machine, or None if one can."""
    missing = [name for name in ("krb5kdc", "kadmin.local", "kinit") if shutil.which(name, path=PATH) is None]
    return f"{', '.join(missing)} not installed: make deps" if missing else None


class KDC:
    def __init__(self, directory, port):
        self.directory = directory
        self.port = port
        self.process = None
        os.makedirs(directory)
        self.config = self.path("krb5.conf")
        self.environment = {
            **os.environ,
            "PATH": PATH,
            "KRB5_CONFIG": self.config,
            "KRB5_KDC_PROFILE": os.devnull,
            "KRB5CCNAME": self.path("default.cache"),
        }
        with open(self.config, "w") as file:
            file.write(f"""
[libdefaults]
  default_realm = {REALM}
  dns_lookup_kdc = false
  dns_canonicalize_hostname = false
  qualify_shortname = ""
  rdns = false
  udp_preference_limit = 1
[realms]
  {REALM} = {{
    kdc = 127.0.0.1:{port}
    database_name = {self.path("principals")}
    key_stash_file = {self.path("stash")}
    max_renewable_life = 1h
  }}
[kdcdefaults]
  kdc_listen = 127.0.0.1:{port}
  kdc_tcp_listen = 127.0.0.1:{port}
[logging]
  kdc = FILE:{self.path("kdc.log")}
""")
        self.run("kdb5_util", "create", "-s", "-r", REALM, "-P", "master-secret")

    def path(self, name):
        return os.path.join(self.directory, name)

    def run(self, *command):
        return subprocess.run(command, env=self.environment, check=True, capture_output=True, text=True, timeout=60)

    def start(self):
        self.process = subprocess.Popen(["krb5kdc", "-n"], env=self.environment, stderr=subprocess.DEVNULL)
        deadline = time.monotonic() + 60
        while port_is_free(self.port):
            assert self.process.poll() is None and time.monotonic() < deadline, "the KDC did not start"
            time.sleep(0.05)

    def stop(self):
        if self.process:
            self.process.kill()
            self.process.wait()

    def keytab(self, principal):
        return self.path(principal.replace("/", "_") + ".keytab")

    def add(self, principal, lifetime="1 hour"):
        """Creates a principal whose tickets last for `lifetime`, and writes its keytab."""
        self.run("kadmin.local", "addprinc", "-randkey", "-maxlife", lifetime, "-maxrenewlife", "1 hour", principal)
        self.rotate_key(principal)

    def rotate_key(self, principal):
        """Gives the principal a new key, and adds the key to its keytab."""
        self.run("kadmin.local", "ktadd", "-k", self.keytab(principal), principal)

    def jaas(self, principal, keytab_of=None):
        return (
            "com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true storeKey=true "
            f'keyTab="{self.keytab(keytab_of or principal)}" principal="{principal}@{REALM}";'
        )

    def tickets_issued(self, principal, request="AS_REQ"):
        """Returns how many ticket-granting tickets the principal has obtained, or renewed if `request` is TGS_REQ."""
        with open(self.path("kdc.log")) as log:
            return sum(
                request in line and "ISSUE" in line and f" {principal}@{REALM} for krbtgt/" in line for line in log
            )
