"""What the tests of tenants share."""
import json


def write_client(cluster, keys, name="client"):
    """Writes a file for --client, and returns its path. Without that flag, tidectl reads the file with the default name."""
    path, client = cluster.folder / f"{name}.json", json.loads((cluster.folder / "client.json").read_text())
    path.write_text(json.dumps(client | {"accessKey": keys[0], "secretKey": keys[1]}))
    return path


def add_tenant(cluster, name, *flags):
    """Creates an instance with the topic `orders` and a user of the instance's name. Returns that user's file for --client."""
    cluster.run("instance", "create", name, *flags)
    cluster.run("topic", "create", "orders", "--instance", name)
    return write_client(cluster, (name, cluster.query("user", "create", name, "--instance", name)["secretKey"]), name)


def applying(cluster, text):
    """Returns the words of a command that applies a file with this text."""
    (cluster.folder / "applied.yaml").write_text(text)
    return "apply", "-f", cluster.folder / "applied.yaml"
