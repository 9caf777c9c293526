"""The comparison of scripts/bench instructions. scripts/test --all does the count itself."""
from bench.instructions import LOADS, compare, recorded


def test_each_count_may_exceed_its_record_by_2_percent_and_no_more():
    counts = {name: int(recorded()[name]) for name in LOADS}
    for name, count in counts.items():
        assert compare({**counts, name: int(count * 1.019)})
        assert not compare({**counts, name: int(count * 1.021) + 1})
