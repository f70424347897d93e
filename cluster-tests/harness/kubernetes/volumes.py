"""Provisions a volume for each claim. Like a network disk, it can follow its pod to another machine."""
from harness.kubernetes.host import run

PROVISIONER = "tidemq.test/volumes"
SMALL = "small"  # A volume of this class is a file system of the requested size. Those of the default class share the host's.


class Volumes:
    def __init__(self, control):
        self.control, self.folder = control, control.data / "volumes"
        self.folder.mkdir()
        run("mount", "--bind", "--make-shared", self.folder, self.folder)
        control.cleanup.callback(run, "umount", "--recursive", "--lazy", self.folder)
        for name in ("standard", SMALL):
            is_default = str(name != SMALL).lower()
            control.api("POST", "apis/storage.k8s.io/v1/storageclasses", {
                "metadata": {"name": name, "annotations": {"storageclass.kubernetes.io/is-default-class": is_default}},
                "provisioner": PROVISIONER, "reclaimPolicy": "Retain"})

    def path_of(self, claim):
        return self.folder / claim["metadata"]["uid"]

    def provision(self):
        for claim in self.control.api("GET", "api/v1/persistentvolumeclaims")["items"]:
            path, metadata, spec = self.path_of(claim), claim["metadata"], claim["spec"]
            if path.exists():
                continue
            size = spec["resources"]["requests"]["storage"]
            (path / "lost+found").mkdir(parents=True)
            if spec.get("storageClassName") == SMALL:
                run("truncate", "--size", size.removesuffix("i"), path.with_suffix(".disk"))
                run("mkfs.ext4", "-q", "-m", 0, path.with_suffix(".disk"))
                run("mount", "-o", "loop", path.with_suffix(".disk"), path)
            anywhere = {"nodeSelectorTerms": [{"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "Exists"}]}]}
            self.control.api("POST", "api/v1/persistentvolumes", {"metadata": {"name": f"volume-{path.name}"}, "spec": {
                "capacity": {"storage": size}, "accessModes": spec["accessModes"], "storageClassName": spec.get("storageClassName"),
                "claimRef": {key: metadata[key] for key in ("namespace", "name", "uid")},
                "local": {"path": str(path)}, "nodeAffinity": {"required": anywhere}}})
