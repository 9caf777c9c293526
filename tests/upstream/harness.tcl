# Procedures that the edited copy of a harness calls; tree.py inserts the calls.
namespace eval ::pollis {}

# Waits until server.py has made the server with this pid reachable, for at most 60 s.
proc ::pollis::wait_for_network {pid} {
    for {set tries 0} {$tries < 6000} {incr tries} {
        if {[file exists $::env(SUITE_HOME)/run/reachable.$pid]} return
        after 10
    }
    error "the server with pid $pid has no network after 60 s"
}

proc ::pollis::is_skipped {name} {
    expr {$name in [split $::env(SUITE_SKIPPED) "\n"]}
}
