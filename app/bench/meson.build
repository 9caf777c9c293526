# What needs no DPDK is a library, so that tests and the client on kernel sockets see none.
bench_lib = static_library('bench',
  files('histogram.c', 'load.c', 'options.c', 'progress.c', 'report.c', 'template.c', 'workload.c', 'zipf.c'),
  include_directories: root,
  dependencies: [proto_dep, cc.find_library('m')],
  c_args: march)
bench_dep = declare_dependency(link_with: bench_lib, dependencies: [proto_dep, cc.find_library('m')])

bench_lcore_sources = files('certificates.c', 'flood.c', 'lcore.c')
pollis_bench = executable('pollis-bench', 'main.c', bench_lcore_sources,
  include_directories: root,
  dependencies: [bench_dep, sys_dep, port_dep, tcp_dep, tls_dep],
  c_args: dpdk_args,
  install: true)
executable('pollis-bench-sockets', files('certificates.c', 'sockets.c'),
  include_directories: root,
  dependencies: [bench_dep, tls_session_dep],
  c_args: march)
