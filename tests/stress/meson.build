# Real threads, meant for ThreadSanitizer (scripts/test runs them in build/tsan). The sources are compiled into each program, so that
# a tsan build compiles only them. Mail goes through rte_ring, whose order on x86 ThreadSanitizer cannot see: it runs in the other builds.
stress = {
  'barrier': ['../../app/sys/threads/ipc/barrier.c', '../../app/sys/threads/ipc/relax.c'],
  'stream': ['../../app/data/stream/stream.c', '../../app/sys/threads/ipc/relax.c'],
  'slot_table': ['../../app/db/store/slot_table.c'],
  'budget': [],
  'places': [],
}
stress_programs = []
foreach name, sources : stress
  program = executable('stress_' + name, name + '.c', sources, include_directories: root,
    dependencies: [proto_dep, dependency('threads')], c_args: march)
  test('stress/' + name, program, suite: 'stress', protocol: 'exitcode', is_parallel: false, timeout: 60)
  stress_programs += program
endforeach
# This one needs the libraries of the commands and the store.
program = executable('stress_commands', 'commands.c', 'commands_check.c', 'commands_forms.c',
  stress['barrier'], include_directories: root,
  dependencies: [cmd_dep, dependency('threads')], c_args: march)
test('stress/commands', program, suite: 'stress', protocol: 'exitcode', is_parallel: false, timeout: 200)
stress_programs += program
program = executable('stress_scan', 'scan.c', include_directories: root,
  dependencies: [cmd_dep, dependency('threads')], c_args: march)
test('stress/scan', program, suite: 'stress', protocol: 'exitcode', is_parallel: false, timeout: 60)
stress_programs += program
program = executable('stress_replica', 'replica.c', include_directories: root,
  dependencies: [cmd_dep, check, dependency('threads')], c_args: march)
test('stress/replica', program, suite: 'stress', protocol: 'exitcode', is_parallel: false, timeout: 200)
stress_programs += program
alias_target('stress', stress_programs)
if dpdk.found() and get_option('b_sanitize') != 'thread'
  test('stress/mail',
    executable('stress_mail', 'mail.c', '../../app/sys/threads/ipc/mail.c', '../../app/sys/threads/clock.c', '../../app/sys/threads/idle.c', include_directories: root,
      dependencies: [dpdk, proto_dep, dependency('threads')], c_args: dpdk_args),
    suite: 'stress', protocol: 'exitcode', is_parallel: false, timeout: 60)
endif
