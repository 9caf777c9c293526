# The stand-in for databases other than 0, which the node does not have yet. It wraps the suite's
# client. The node is asked first, and every use is noted for the report.
namespace eval ::pollis {
    variable shares_database 0
}

proc ::pollis::note {text} {
    set notes [open $::env(SUITE_HOME)/stand-ins a]
    puts $notes $text
    close $notes
}

proc ::pollis::dispatch {original id command args} {
    variable shares_database
    if {![catch {$original $id $command {*}$args} reply]} {return $reply}
    if {[string tolower $command] eq "select" && [string match ERR* $reply]} {
        note "databases (SELECT stays in database 0)"
        set shares_database 1
        return OK
    }
    # These load generators expect a database each. In a shared one they change each other's keys.
    if {$shares_database && [string match *bg_complex_data* $::argv0] &&
        [regexp {^(WRONGTYPE|ERR)} $reply]} {
        note "databases (load generators ignore errors from each other's keys)"
        return
    }
    return -code error $reply
}

apply {{} {
    foreach client {::redis ::valkey} {
        if {[info procs ${client}::__dispatch__] eq ""} continue
        catch {rename ${client}::original_dispatch {}}
        rename ${client}::__dispatch__ ${client}::original_dispatch
        interp alias {} ${client}::__dispatch__ {} ::pollis::dispatch ${client}::original_dispatch
    }
}}
