"""The options of the storage tests."""


def pytest_addoption(parser):
    parser.addoption("--record", action="store_true", help="add the data of this build's version to released_data/")
