# Bytes and arithmetic: no DPDK, no heap, no clock, no I/O. Each subfolder lists its own sources.
subdir('aof')
subdir('base')
subdir('bus')
subdir('inet')
subdir('rdb')
subdir('resp')
subdir('tls')

proto_lib = static_library('proto',
  proto_aof_sources, proto_base_sources, proto_bus_sources, proto_inet_sources, proto_rdb_sources,
  proto_resp_sources, proto_tls_sources,
  include_directories: root, dependencies: [liblzf, libmd],
  c_args: march + whole)
proto_dep = declare_dependency(link_with: proto_lib, include_directories: root, dependencies: [liblzf, libmd])
