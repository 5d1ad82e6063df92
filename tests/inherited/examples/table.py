"""List how each YAML block of the manual is tested."""

from tests.inherited.examples import of_care, of_changes, of_new_guests, of_publishing

CASES = (*of_changes.CASES, *of_care.CASES, *of_publishing.CASES, *of_new_guests.CASES)

SETTINGS = (
    "git.md#manifests-from-git",
    "git.md#access",
    "git.md#comments-on-pull-requests",
    "install-by-hand.md#settings",
    "ssh-key.md#on-qlops-machine",
    "nodes.md#the-ssh-key",
    "standby.md#the-lease-in-etcd",
    "standby.md#rings",
)
"""Parts of ``qlop.yaml``. They name other machines, so they are only loaded."""

ELSEWHERE = {
    "health.md#where-the-checks-go": (
        "tests/inherited/test_discover.py",
        "test_checks_from_before_the_import_and_before_the_adoption_go_on_after_it",
    ),
    "recipes.md#a-docker-host": (
        "tests/guides/test_recipes.py",
        "test_docker_host_has_its_packages_and_a_backup",
    ),
    **{
        f"recipes.md#dev-and-prod-from-one-repository{block}": (
            "tests/guides/test_recipes.py",
            "test_clusters_share_a_profile_and_differ_in_replicas",
        )
        for block in ("", ":2", ":3")
    },
    "recipes.md#give-and-remove-an-ssh-key": (
        "tests/guides/test_recipes.py",
        "test_keys_are_given_and_removed_and_nothing_is_skipped",
    ),
    "recipes.md#gitlab": (
        "tests/guides/test_recipes.py",
        "test_pipeline_checks_a_request_and_waits_for_its_merge",
    ),
    "recipes.md#actions-of-github-and-gitea": (
        "tests/guides/test_recipes.py",
        "test_pipeline_checks_a_request_and_waits_for_its_merge",
    ),
}
"""Files of other programs, and examples with a test of their own, each with that test."""
