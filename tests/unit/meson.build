# One folder of tests for each folder of sources.
fs = import('fs')
# For the tests' own files, not for what they test: test_election.c compiles in 0.5 s instead of 4.
quick = ['optimization=0']
folders = ['proto/base', 'proto/bus', 'proto/inet', 'proto/rdb', 'proto/resp', 'cluster', 'app/store', 'app/script', 'app/cmd', 'app/config', 'interop']
if dpdk.found()
  folders += ['app/env', 'app/ipc', 'app/net', 'app/control', 'app/client', 'app/repl', 'app/lcore', 'app/bench']
endif
foreach folder : folders
  subdir(folder)
endforeach
