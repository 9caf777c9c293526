"""Which runs of scripts/bench fixed-rates count."""
import pytest

from bench import latency


@pytest.mark.parametrize("steals, chosen, tries", [([50], 0, 1), ([60, 0], 1, 2), ([90, 60, 70], 1, 3)])
def test_a_run_with_steal_time_is_repeated(steals, chosen, tries):
    stolen, numbers = [0.0, 0.0], iter(range(len(steals)))

    def measure():
        number = next(numbers)
        stolen[latency.SERVER_CORE] += steals[number]
        return {"number": number}

    run = latency.undisturbed(measure, latency.steal_limit_ms(10), 3, stolen.copy)
    assert (run["number"], run["tries"]) == (chosen, tries)


def test_steal_time_is_the_eighth_number_of_each_core():
    """proc(5): user, nice, system, idle, iowait, irq, softirq, steal, in units of 10 ms."""
    assert latency.stolen_ms("cpu  1 2 3 4 5 6 7 17 9 10\ncpu0 1 2 3 4 5 6 7 8 9 10\n"
                             "cpu1 1 2 3 4 5 6 7 9 9 10\nintr 5\n") == [80, 90]
