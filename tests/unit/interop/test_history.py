"""The history checker: histories that could have been, and such that could not, each with the rule that it breaks."""
import pathlib
import random
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "lab" / "chaos"))
from history import ACKED, APPLIED, REFUSED, SHOWN, UNKNOWN, Final, Read, Write, check_history

A, B = "1/aaaa", "2/bbbb"


def w(version, begin, end, outcome=ACKED, reign=None, key="k"):
    return Write(key, version, begin, end, outcome, reign)


def r(version, begin, end, reign=A, key="k"):
    return Read(key, version, begin, end, reign)


def ends(*versions, key="k"):
    return [Final(key, version, str(n)) for n, version in enumerate(versions)]


# (case, operations, rules broken)
CASES = [
    ("nothing_happened", [], ""),
    ("a_key_that_was_never_written_is_empty_everywhere", [r(0, 1, 2), *ends(0, 0)], ""),
    ("acknowledged_and_there", [w(1, 1, 2), w(2, 3, 4), r(2, 5, 6), *ends(2, 2)], ""),
    ("a_read_at_the_same_time_as_a_write_sees_either", [w(1, 1, 2), w(2, 3, 6), r(1, 4, 5), r(2, 4, 5, B), *ends(2, 2)], ""),
    ("a_read_sees_a_write_before_it_is_acknowledged", [w(1, 1, 9), r(1, 2, 3), *ends(1, 1)], ""),
    ("an_unacknowledged_write_may_be_lost", [w(1, 1, 2), w(2, 3, 4, APPLIED), r(1, 5, 6, B), *ends(1, 1)], ""),
    ("an_unacknowledged_write_may_survive", [w(1, 1, 2), w(2, 3, 4, APPLIED), r(2, 5, 6, B), *ends(2, 2)], ""),
    ("an_unanswered_write_may_come_late", [w(1, 1, 2), w(2, 3, 4, UNKNOWN), r(1, 5, 6), r(2, 7, 8), *ends(2, 2)], ""),
    ("an_unanswered_write_may_never_come", [w(1, 1, 2, UNKNOWN), r(0, 3, 4), *ends(0, 0)], ""),
    ("another_reign_may_have_less_of_what_was_not_acknowledged", [w(1, 1, 2, APPLIED, A), r(1, 3, 4, A), r(0, 5, 6, B), *ends(0, 0)], ""),
    ("reads_at_the_same_time_have_no_order", [w(1, 1, 2, APPLIED), w(2, 3, 9, APPLIED), r(2, 4, 8), r(1, 5, 7), *ends(2, 2)], ""),
    ("a_touching_read_is_not_after", [w(1, 1, 2), r(0, 2, 3), *ends(1, 1)], ""),
    ("keys_have_nothing_to_do_with_one_another", [w(2, 1, 2), r(0, 3, 4, key="other"), *ends(2, 2)], ""),
    ("a_read_misses_what_was_acknowledged", [w(1, 1, 2), r(0, 3, 4), *ends(1, 1)], "H1"),
    ("a_new_primary_misses_what_was_acknowledged", [w(1, 1, 2), w(2, 3, 4), r(1, 5, 6, B), *ends(2, 2)], "H1"),
    ("a_later_unacknowledged_write_does_not_excuse", [w(1, 1, 2), w(2, 3, 4, APPLIED), r(0, 5, 6, B), *ends(2, 2)], "H1"),
    ("an_acknowledged_write_is_gone_at_the_end", [w(1, 1, 2), w(2, 3, 4), *ends(1, 1)], "H2"),
    ("one_member_has_lost_it", [w(1, 1, 2), *ends(1, 0)], "H2"),
    ("members_differ_in_what_was_not_acknowledged", [w(1, 1, 2), w(2, 3, 4, APPLIED), *ends(1, 2)], "H2"),
    ("a_version_that_nobody_sent", [w(1, 1, 2), r(7, 3, 4), *ends(1, 1)], "H3"),
    ("a_version_before_it_was_sent", [w(1, 1, 2), r(2, 3, 4), w(2, 5, 6), *ends(2, 2)], "H3"),
    ("a_refused_write_is_seen", [w(1, 1, 2, REFUSED), r(1, 3, 4), *ends(0, 0)], "H3"),
    ("a_refused_write_is_there_at_the_end", [w(1, 1, 2, REFUSED), *ends(1, 1)], "H3"),
    ("a_value_that_is_no_writers", [w(1, 1, 2, APPLIED), r(-1, 0.1, 0.2), *ends(1, 1)], "H3"),
    ("a_read_goes_back_within_a_reign", [w(1, 1, 2, APPLIED), r(1, 3, 4), r(0, 5, 6), *ends(1, 1)], "H4"),
    ("a_read_misses_what_its_own_primary_took", [w(1, 1, 2, APPLIED, A), r(0, 3, 4, A), *ends(1, 1)], "H5"),
    ("both_at_once", [w(1, 1, 2), r(1, 2.1, 2.2), r(0, 3, 4), *ends(0, 0)], "H1 H2 H4"),
]


def table():
    for case, operations, rules in CASES:
        found = " ".join(violation.rule for violation in check_history(operations))
        assert found == rules, f"{case}: {found or 'nothing'} instead of {rules or 'nothing'}"


def order_of_records_does_not_matter():
    for case, operations, rules in CASES:
        for seed in range(20):
            shuffled = random.Random(seed).sample(operations, len(operations))
            found = " ".join(violation.rule for violation in check_history(shuffled))
            assert found == rules, f"{case}, shuffled by {seed}: {found}"


def a_long_history(lose_at=None):
    """1000 writes and reads; the acknowledged write lose_at is missed by the read after it."""
    out = []
    for n in range(1, 1001):
        out.append(w(n, 10 * n, 10 * n + 1))
        out.append(r(n - 1 if n == lose_at else n, 10 * n + 2, 10 * n + 3, f"{n}/x"))
    return out + ends(1000, 1000)


def one_lost_among_a_thousand_is_shown_with_its_surroundings():
    assert not check_history(a_long_history())
    (violation,) = check_history(a_long_history(lose_at=500))
    assert (violation.rule, violation.key) == ("H1", "k"), violation
    assert w(500, 5000, 5001) in violation.operations and r(499, 5002, 5003, "500/x") in violation.operations
    assert len(violation.operations) <= 2 * SHOWN, len(violation.operations)


table()
order_of_records_does_not_matter()
one_lost_among_a_thousand_is_shown_with_its_surroundings()
print(f"history: {len(CASES)} cases")
