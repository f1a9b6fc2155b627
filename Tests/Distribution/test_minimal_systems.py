"""Installs the tarball, the Debian package and the wheel on minimal Debian 12 and 13 systems, and uses each of them."""

import os
import pathlib
import re
import shutil
import subprocess
import tempfile
import unittest

DIST = pathlib.Path(os.environ["MARTLET_DIST"])
ROOTS = pathlib.Path(os.environ["MARTLET_ROOTS"])
SCENARIO = pathlib.Path(__file__).with_name("scenario")
BACKUP_PAGE = pathlib.Path(__file__).parents[2] / "docs" / "operations" / "backup-deployments.md"
# The only job of a booted system. The system shuts down when the script has ended.
SCRIPT_UNIT = """
[Unit]
SuccessAction=exit
FailureAction=exit
[Service]
Type=oneshot
ExecStart=bash -euxo pipefail /script
StandardOutput=append:/script.log
"""
TIMEOUT = 600
ENVIRONMENT = {"PATH": "/usr/sbin:/usr/bin:/sbin:/bin", "HOME": "/root", "DEBIAN_FRONTEND": "noninteractive"}


def output_of(*command, **options):
    done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=TIMEOUT, **options)
    assert done.returncode == 0, f"{command} exited {done.returncode}\n{done.stdout[-8000:]}{done.stderr[-8000:]}"
    return done.stdout


class MinimalSystem:
    """The tests for one Debian release. Each test gets a writable view of the system, with the packages in /root."""

    release: str

    def setUp(self):
        scratch = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="martlet-root-")))
        self.mount("tmpfs", "size=2g", scratch)
        self.root, changes, work = scratch / "root", scratch / "changes", scratch / "work"
        for directory in self.root, changes, work:
            directory.mkdir()
        self.mount("overlay", f"lowerdir={ROOTS / self.release},upperdir={changes},workdir={work}", self.root)
        for name in "hosts", "resolv.conf":
            shutil.copy(f"/etc/{name}", self.root / "etc")
        home = self.root / "root"
        for path in SCENARIO, *DIST.glob("martlet*"):
            shutil.copy(path, home)
        request = "req -x509 -newkey rsa:2048 -nodes -subj /CN=localhost -addext subjectAltName=DNS:localhost"
        output_of("openssl", *request.split(), "-keyout", "key.pem", "-out", "certificate.pem", cwd=home)
        (home / "identity.pem").write_text((home / "key.pem").read_text() + (home / "certificate.pem").read_text())

    def mount(self, kind, options, directory):
        output_of("mount", "--types", kind, "--options", options, kind, directory)
        self.addCleanup(output_of, "umount", directory)

    def shell(self, script, has_network=False):
        """Runs a script in /root of the system. All processes of the script end with the script."""
        namespaces = ["unshare", "--pid", "--fork", "--kill-child", f"--mount-proc={self.root}/proc"]
        if not has_network:
            namespaces += ["--net", "sh", "-c", 'ip link set lo up && exec "$@"', "sh"]
        return output_of(*namespaces, "chroot", self.root, "bash", "-euc", f"cd; {script}", env=ENVIRONMENT)

    def boot(self, script):
        """Boots the system with systemd and without a network, and runs a script as root."""
        (self.root / "script").write_text(f"trap 'journalctl --unit=martlet* --lines=40' ERR\n{script}")
        (self.root / "etc/systemd/system/script.service").write_text(SCRIPT_UNIT)
        container = ["systemd-nspawn", "--register=no", "--keep-unit", "--private-network", "--directory", self.root]
        try:
            output_of(*container, "--boot", "--", "--unit=script.service")
        except AssertionError as error:
            error.add_note((self.root / "script.log").read_text()[-8000:])
            raise

    def install(self, packages):
        self.shell(f"apt-get update && apt-get install --yes --no-install-recommends {packages}", has_network=True)

    def run_scenario(self, directory):
        """Runs the scenario with the executable in a directory, and returns the libraries that `martlet up` loaded."""
        return re.findall(r"(?m)^loaded: (.*)$", self.shell(f"PATH={directory}:$PATH ./scenario"))

    def extract_tarball(self):
        self.shell("mkdir /opt/martlet && tar -xzf martlet-*.tar.gz -C /opt/martlet --strip-components=1")

    def test_tarball_runs_without_any_further_package(self):
        self.extract_tarball()
        self.assertIn("/opt/martlet/lib/martlet/libmicrohttpd.so.12", self.run_scenario("/opt/martlet/bin"))

    def test_tarball_prefers_the_libraries_of_the_system(self):
        self.extract_tarball()
        self.install("libcurl4 libdeflate0 libmicrohttpd12 libsnappy1v5 libyaml-0-2")
        loaded = self.run_scenario("/opt/martlet/bin")
        self.assertEqual(len([path for path in loaded if "/libcrypto." in path]), 1, loaded)
        self.assertEqual([path for path in loaded if path.startswith("/opt/")], [])

    def test_connector_names_the_package_of_a_missing_library_and_loads_it_after_installation(self):
        self.extract_tarball()
        script = """
            PATH=/opt/martlet/bin:$PATH
            martlet up --nodes 1 > up.log 2>&1 &
            printf '%s\\n' bootstrap.servers=localhost:9092 offset.storage.file.filename=offsets \\
              {key,value}.converter=org.apache.kafka.connect.json.JsonConverter > worker.properties
            printf '%s\\n' name=source connector.class=JdbcSource mode=bulk topic.prefix=shop. \\
              connection.url=jdbc:postgresql://localhost:1/shop > source.properties
            # Empty the log before the worker starts. Otherwise, grep could match the output of the previous run.
            : > worker.log
            martlet connect-standalone worker.properties source.properties > worker.log 2>&1 &
            timeout 60 sh -c 'until grep -qE "libpq|localhost.*refused" worker.log; do sleep 0.2; done' || true
            cat worker.log
        """
        self.assertIn("libpq5", self.shell(script))
        self.install("libpq5")
        self.assertIn("Connection refused", self.shell(script))

    def test_debian_package_installs_runs_and_can_be_purged(self):
        # The package only recommends libcurl.
        self.install("./martlet_*.deb libcurl4")
        self.run_scenario("/usr/bin")
        self.assertEqual(self.shell("stat --format %U /var/lib/martlet"), "martlet\n")
        self.shell("apt-get purge --yes martlet && test ! -e /usr/bin/martlet && test ! -e /etc/martlet")

    def test_the_documented_commands_restore_the_node_from_the_backup_service(self):
        self.install("./martlet_*.deb systemd sudo")
        start, restore = re.findall(r"(?s)```sh\n(.*?)```", BACKUP_PAGE.read_text().partition("## Debian package")[2])
        self.boot(f"""
            topic='--bootstrap-server localhost:9092 --topic events'
            wait_for_point() {{
              timeout 120 sh -c "until martlet backup list --from $1 | grep '^events  *1  *1$'; do sleep 1; done"
            }}
            systemctl enable --now martlet
            {start}
            martlet topics $topic --create --partitions 1
            echo kept | martlet console-producer $topic
            wait_for_point file:///var/lib/martlet-backup
            {restore}
            [ "$(timeout 120 martlet console-consumer $topic --from-beginning --max-messages 1)" = kept ]
            sed -i 's|^BACKUP_URL=.*|&/restored|' /etc/martlet/backup.env
            systemctl start martlet-backup
            wait_for_point file:///var/lib/martlet-backup/restored
        """)

    def test_wheel_runs_in_a_virtual_environment(self):
        self.install("python3-venv")
        self.shell("python3 -m venv /opt/venv && /opt/venv/bin/pip install --no-index martlet-*.whl")
        self.assertIn("/opt/venv/lib/martlet/libmicrohttpd.so.12", self.run_scenario("/opt/venv/bin"))
        locate = "/opt/venv/bin/python -c 'import martlet.binary; print(martlet.binary.path())'"
        self.assertEqual(self.shell(locate), "/opt/venv/bin/martlet\n")


class Debian12(MinimalSystem, unittest.TestCase):
    release = "bookworm"


class Debian13(MinimalSystem, unittest.TestCase):
    release = "trixie"
