# noqa: A005 - imported only as tests.secrets
