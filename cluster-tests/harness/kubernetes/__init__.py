"""A real Kubernetes in namespaces and cgroups of its own. deploy/conftest.py has the fixtures."""
