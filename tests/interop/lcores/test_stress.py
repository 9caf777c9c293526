"""Half a minute of scripts/lab stress: clients of all kinds at once, alone and with a replica; everybody is answered, nothing stays in memory."""
from lab import BUILD, drawn_from
from lab.process import run_script


def test_under_stress_every_client_is_answered_and_nothing_leaks():
    run_script("lab", "stress", "--minutes", "0.5", "--build", BUILD, "--seed", str(drawn_from()))
