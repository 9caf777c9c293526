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

# DEBUG RESTART makes a new tap. The address can be added only when the old one is gone.
proc ::pollis::attach_again {port} {
    if {$::env(SUITE_HOST) eq "127.0.0.1"} return
    set peer 10.99.[expr {$port >> 8}].[expr {$port & 255}]/32
    wait_for_condition 3000 20 {
        ![catch {exec ip address add $::env(SUITE_HOST) peer $peer dev suite$port}]
    } else {
        fail "the node with port $port has made no new tap"
    }
    exec ip link set suite$port up
}

# Reads a command of a replication stream, with a SELECT only before a command that needs one.
# Several data lcores return to database 0 after each of their appends to the stream.
proc ::pollis::read_replicated {s} {
    upvar #0 ::pollis::stream($s) state
    if {![info exists state]} {set state {selected 0 shown {} next {}}}
    dict with state {
        set command [expr {$next ne "" ? $next : [read_from_replication_stream $s]}]
        set next {}
        while {[lindex $command 0] eq "select"} {
            set selected [lindex $command 1]
            set command [read_from_replication_stream $s]
        }
        if {$selected ne $shown && [lindex $command 0] ni {{} multi exec ping}} {
            set next $command
            set command [list select [set shown $selected]]
        }
    }
    return $command
}

# The records never end, so the stream counts as empty if nothing else has come for 2 s.
proc ::pollis::read_without_records {s} {
    set deadline [expr {[clock milliseconds] + 2000}]
    while {[clock milliseconds] < $deadline} {
        set command [read_with_records $s]
        if {[lindex $command 0] ne "ping" || [llength $command] == 1} {return $command}
    }
}

# Redis 7.0 has no listpacks for lists and sets. The node reports them, as later versions do.
proc ::pollis::old_encoding {key} {
    set encoding [r object encoding $key]
    if {$encoding ne "listpack"} {return $encoding}
    switch [r type $key] list {return quicklist} set {return hashtable} default {return listpack}
}

proc ::pollis::assert_old_encoding {expected key} {
    assert_match $expected [::pollis::old_encoding $key]
}

# Divides the slots among 5 primaries, so that the first is emptied quickly.
proc ::pollis::few_slots_first {primaries replicas} {
    foreach node {0 1 2 3 4} range {{0 127} {128 4191} {4192 8255} {8256 12319} {12320 16383}} {
        R $node cluster addslotsrange {*}$range
    }
}
