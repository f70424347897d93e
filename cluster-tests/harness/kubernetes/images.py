"""Builds the images that the machines start with. An archive is kept until one of its programs changes."""
import fcntl
import hashlib
import os
import shutil
import tempfile
from pathlib import Path

from harness.kubernetes.host import run

ROOT = Path(__file__).resolve().parents[3]
ARCHIVES = ROOT / "build/images"
PROGRAMS = ("tidemq-meta", "tidemq-storage", "tidemq-compute", "tidemq-provisioner", "tidectl")


def archive_of(name, inputs, build):
    """`build(folder, run)` makes images with Podman, and returns their names."""
    digest = hashlib.sha256(b"".join(path.read_bytes() for path in inputs)).hexdigest()[:16]
    archive = ARCHIVES / f"{name}.{digest}.tar"
    ARCHIVES.mkdir(parents=True, exist_ok=True)
    with (ARCHIVES / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if archive.exists():
            return archive
        for outdated in ARCHIVES.glob(f"{name}.*.tar"):
            outdated.unlink()
        with tempfile.TemporaryDirectory(dir=ARCHIVES) as folder, tempfile.TemporaryDirectory(prefix="tidemq-") as store:
            run(ROOT / "cluster-tests/deploy/podman-config", store)
            environment = {**os.environ, "CONTAINERS_CONF": f"{store}/containers.conf", "CONTAINERS_STORAGE_CONF": f"{store}/storage.conf"}

            def isolated(*words):  # Podman leaves mounts behind.
                return run("unshare", "--mount", *words, env=environment)

            isolated("podman", "save", "--multi-image-archive", "--output", f"{folder}/new", *build(Path(folder), isolated))
            os.rename(f"{folder}/new", archive)
    return archive


def product(source):
    """The images localhost/PROGRAM:VERSION, from a source tree that has been built."""
    script = source / "tools/deploy/containers"
    inputs = [script, script.with_name("Containerfile"), *(source / "build/bin" / name for name in PROGRAMS)]

    def build(_, isolated):
        return [isolated(script, "--build", source / "build", "--only", program).strip() for program in PROGRAMS]

    return archive_of(source.name, inputs, build)


def pause():
    """The container that holds a pod's namespaces. Podman's static init program has a mode for that."""
    program = Path("/usr/bin/catatonit")

    def build(folder, isolated):
        shutil.copy(program, folder / "pause")
        (folder / "Containerfile").write_text('FROM scratch\nCOPY pause /\nUSER 65535:65535\nENTRYPOINT ["/pause", "-P"]\n')
        isolated("podman", "build", "--quiet", "--tag", "localhost/pause:test", folder)
        return ["localhost/pause:test"]

    return archive_of("pause", [program], build)
