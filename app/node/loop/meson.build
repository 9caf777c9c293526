loop_lib = static_library('loop',
  files('capture_request.c', 'control.c', 'control_calls.c', 'control_requests.c', 'data.c', 'hangs.c', 'kernel_ports.c',
    'listeners.c', 'memory_watch.c', 'node.c', 'node_info.c', 'repl_log.c', 'rewrite.c',
    'risk_table.c', 'risks.c', 'set_join.c', 'telemetry.c'),
  include_directories: root,
  dependencies: [dpdk, proto_dep, store_dep, cmd_dep, sys_dep, port_dep, tcp_dep, node_cluster_dep, sentinel_dep, service_address_dep, repl_dep, requests_dep, wire_dep, tls_dep, kernel_dep],
  c_args: dpdk_args + whole + ['-DPOLLIS_VERSION="' + meson.project_version() + '"'])
loop_dep = declare_dependency(link_with: loop_lib,
  dependencies: [tcp_dep, sys_dep, port_dep, cmd_dep, node_cluster_dep, sentinel_dep, service_address_dep, repl_dep, requests_dep, wire_dep, tls_dep, kernel_dep])
