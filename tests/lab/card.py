"""Puts the driver of card_driver/ between a node and its tap, in the shapes card and offloads."""
import os
from collections.abc import Mapping, Sequence

from lab.drivers import devices_of
from lab.expect import check
from lab.settings import BUILD, ROOT, shape

LIBRARY = f"{BUILD}/tests/card_driver.so"
PROFILES = f"{ROOT}/tests/lab/card_driver"


def gets_card(argv: Sequence[str]) -> bool:
    """A node of another build, or with its own profile or other devices, keeps its driver."""
    devices = devices_of(argv)
    return (shape().on_card and f"{BUILD}/app/pollis" in argv and "--" in argv
            and len(devices) == 1 and devices[0].startswith("net_tap")
            and not {"--profile", "--profile-dir"} & set(argv))


def with_card(argv: Sequence[str], environment: Mapping[str, str] | None,
              log_path: str) -> tuple[list[str], dict[str, str]]:
    """Returns the command line and the environment. A library that argv preloads comes first."""
    check(os.path.exists(LIBRARY), f"{LIBRARY} is built")
    inherited = os.environ if environment is None else environment
    words = [f"{word} {LIBRARY}" if word.startswith("LD_PRELOAD=") else word for word in argv]
    return [*words, "--profile-dir", PROFILES, "--profile", shape().name], {
        **inherited, "LD_PRELOAD": LIBRARY, "POLLIS_CARD_LOG": os.path.abspath(log_path),
        "ASAN_OPTIONS": f"verify_asan_link_order=0:{inherited.get('ASAN_OPTIONS', '')}"}
