# One folder of tests for each folder of sources.
fs = import('fs')
# For the tests' own files, not for what they test: test_election.c compiles in 0.5 s instead of 4.
quick = ['optimization=0']
# app/db/cmd on a keyspace that asserts its locks in every build: these objects replace the library's.
checked_keyspace = static_library('checked_keyspace',
  files('../../app/db/store/keyspace.c', '../../app/db/store/keyspace_walk.c'),
  include_directories: root, dependencies: [proto_dep, xxhash], c_args: march + ['-DPOLLIS_DEBUG'])
checked_cmd_dep = declare_dependency(link_whole: checked_keyspace, dependencies: cmd_dep)
folders = ['proto/aof', 'proto/base', 'proto/bus', 'proto/inet', 'proto/rdb', 'proto/resp', 'cluster', 'app/db/store', 'app/db/script', 'app/db/cmd', 'app/db/exec', 'app/db/config', 'app/data/migration', 'interop']
if dpdk.found()
  folders += ['app/sys', 'app/net/port', 'app/sys/threads/ipc', 'app/net/tcp', 'app/net/tls', 'app/net/kernel', 'app/node/cluster', 'app/net/resp', 'app/data/stream', 'app/data/persist', 'app/data/repl', 'app/node/requests', 'app/node/sentinel', 'app/node/wire', 'app/node/service_address', 'app/node/keeper', 'app/node/loop', 'app/bench']
endif
foreach folder : folders
  subdir(folder)
endforeach
if dpdk.found()
  test('unit/call_cycles', find_program('python3'),
    args: [files('test_call_cycles.py'), meson.project_build_root()], depends: pollis, suite: 'unit',
    priority: 1)
endif
