openssl = dependency('openssl', version: '>=3.0.0', include_type: 'system')
# Optional, and only for x86-64. Without it, records use OpenSSL's EVP.
ipsec_mb = cc.find_library('IPSec_MB', has_headers: 'intel-ipsec-mb.h', required: false)

# What needs no DPDK is a library of its own, for the load generator on kernel sockets.
tls_session_lib = static_library('tls_session',
  files('cipher.c', 'context.c', 'files.c', 'key_pool.c', 'memory.c', 'own_records.c',
    'records.c', 'session.c'),
  include_directories: root,
  dependencies: [openssl, ipsec_mb, proto_dep],
  c_args: march + whole + (ipsec_mb.found() ? ['-DPOLLIS_IPSEC_MB'] : []))
tls_session_dep = declare_dependency(link_with: tls_session_lib,
  dependencies: [openssl, proto_dep, store_dep, dependency('threads')])

tls_lib = static_library('tls',
  files('jobs.c', 'preload.c', 'tls.c'),
  include_directories: root,
  dependencies: [dpdk, tls_session_dep, sys_dep, tcp_dep],
  c_args: dpdk_args + whole)
tls_dep = declare_dependency(link_with: tls_lib, dependencies: [tls_session_dep, sys_dep, tcp_dep])
