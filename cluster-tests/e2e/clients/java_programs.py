"""Builds a test's own Java program."""
from harness import clients


def class_path(name, source, pom):
    """Compiles `source` against the dependencies of `pom`, into build/clients/NAME."""
    clients.build("java", f'make_client {name} make_java "{source}" "{pom}"')
    return f"{clients.BUILT / name}/classes:{(clients.BUILT / name / 'classpath.txt').read_text()}"
